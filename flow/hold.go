package flow

// Hold is the reason why an edge awaits a decision. The zero value means that it does not.
type Hold struct {
	Reason     string // one sentence for the user
	OnlyWaived bool   // the edge passed with a [Waiver], and nothing suggests an attack
}

// Hold returns the hold of the edge.
func (e *Edge) Hold() Hold {
	if e.Held == "" {
		return Hold{}
	}
	return Hold{Reason: e.Held, OnlyWaived: e.HeldForWaiver}
}

// SetHold replaces the hold of the edge.
func (e *Edge) SetHold(h Hold) {
	e.Held = h.Reason
	e.HeldForWaiver = h.OnlyWaived
}

// Suspicious reports whether the edge is held because it looks like an attack, and not merely because it had a waiver.
func (e *Edge) Suspicious() bool { return e.Held != "" && !e.HeldForWaiver }
