package flow

// Waiver is the reason why a connection passed although no permanent rule allows it. Such a connection is a request, not
// evidence: only a decision turns it into a rule.
type Waiver string

// The zero value means that policy allowed the connection.
const (
	ByAlertMode     Waiver = "alert"
	ByLearnMode     Waiver = "learn"
	BySwitch        Waiver = "switch"         // the emergency switch
	ByMissingRules  Waiver = "no-rules"       // the end whose policy denies it did not have those rules
	ByTemporaryRule Waiver = "temporary-rule" // only a rule that expires allows it
	ByOneOff        Waiver = "one-off"        // its client was started by hand, for one use
	BySharedAddress Waiver = "shared-address" // policy denies its DNS name, and allows another with the same address
)

// Reason explains in one sentence why a connection with the waiver needs a decision.
func (w Waiver) Reason() string {
	switch w {
	case ByAlertMode:
		return "policy denies it, and mode alert let it pass"
	case ByLearnMode:
		return "policy denies it, and mode learn let it pass"
	case BySwitch:
		return "policy denies it, and the emergency switch let it pass"
	case ByMissingRules:
		return "policy denies it, and it passed because the rules of that policy were not active"
	case ByTemporaryRule:
		return "only a rule that expires allowed it"
	case BySharedAddress:
		return "policy denies this name, and it passed because an allowed name has the same address"
	case ByOneOff:
		return "only a one-off pod or container called it, as in debugging"
	}
	return "policy denies it, and it passed"
}

// isRequest reports whether no permanent rule allowed the connection of a record, whether or not it passed.
func (r *Record) isRequest() bool { return r.Waiver != "" || r.Stopped() }

// Requested reports whether the edge has a connection that no permanent rule allowed, whether or not it passed.
func (e *Edge) Requested() bool {
	return e.Denied()+e.WouldDeny()+e.AtClient.Waived+e.AtServer.Waived > 0
}

// waived reports whether, at one of its ends, every connection that passed had a waiver.
func (e *Edge) waived() bool { return e.AtClient.onlyWaived() || e.AtServer.onlyWaived() }

func (t Tally) onlyWaived() bool { return t.Waived > 0 && t.Waived >= t.Allowed }

// isRequest reports whether the edge is allowed only if a user accepts it. That is the case if it already has a decision,
// or if no permanent rule allowed any of its connections.
func (e *Edge) isRequest() bool {
	if !e.Decision.At.IsZero() {
		return true
	}
	return e.Requested() && (e.Count() == 0 || e.waived())
}
