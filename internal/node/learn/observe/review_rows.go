package observe

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The values of [api.HeldEdge.State].
const (
	stateHeld     = "held"
	stateAlerted  = "alerted"
	stateDenied   = "denied"
	stateAccepted = "accepted"
	stateRefused  = "refused"
)

// reviewRow describes an edge for review. It has no state if there is nothing to decide.
func (ob *Observer) reviewRow(ev *Evidence, e *flow.Edge) api.HeldEdge {
	decided := !e.Decision.At.IsZero()
	if !decided && !e.Waits() && !e.Requested() {
		return api.HeldEdge{}
	}
	row := api.HeldEdge{Edge: apirow.Edge(e)}
	decision, known := ob.permanentDecision(ev.View, e)
	if known && impact.HasClientAddresses(e) {
		decision, row.Addresses, known = ob.decideOutsideClients(ev.View, e)
		if !known && !decided {
			return api.HeldEdge{} // the user has denied each of them
		}
	}
	row.DeniedBy = deniedBy(e, decision, known)
	row.Rule = denyRule(decision)
	row.UnknownPod = resolve.HasUnknownPod(ev.View, e)
	if e.Passed() > 0 {
		row.Waiver = string(e.Waiver)
	}
	row.State = reviewState(e, decision, known)
	row.Reason = reviewReason(ev.View, e, &row, decision, known)
	row.Futile = row.State == stateDenied && ob.reachesNoServer(ev, e)
	if decided {
		row.By = e.Decision.By
		row.Decided = &e.Decision.At
		row.Drafted = e.Decision.Unapplied != nil && e.Decision.Unapplied.Accepted != e.Decision.Accepted
	} else if row.State != "" {
		row.Reason += identityWarnings(ev.View, e, &row)
	}
	return row
}

// reviewState returns the state of an edge, or "" if there is nothing to decide.
func reviewState(e *flow.Edge, d policy.Decision, known bool) string {
	switch {
	case !e.Decision.At.IsZero():
		return decidedState(e.Decision)
	case e.Waits():
		return stateHeld
	case known && allowedByRule(d): // a rule was added since
		return ""
	case e.Alerted():
		return stateAlerted
	case known && d.Verdict != policy.Allow:
		return stateDenied
	}
	return ""
}

// reviewReason explains the state of a row.
func reviewReason(view *identity.View, e *flow.Edge, row *api.HeldEdge, d policy.Decision, known bool) string {
	isPending := row.State == stateHeld || row.State == stateAlerted
	switch {
	case known && outlivedPolicy(e, d):
		return "a policy denied it when it was seen; no policy applies to it now"
	case isPending && lacksOnlyRule(e, row):
		services := strings.Join(directory.WordsOf(view).Names(row.DeniedBy), " or ")
		return "no policy of " + services + " allows this call; it passed only because of mode " + string(e.Waiver)
	case row.State == stateHeld || row.State == "":
		return e.Held
	}
	return cmp.Or(e.Held, requestReason(e, d))
}

// identityWarnings returns the clauses that a reason gets if an end of the edge is uncertain.
func identityWarnings(view *identity.View, e *flow.Edge, row *api.HeldEdge) (text string) {
	if row.UnknownPod {
		text += "; it is not known which " + directory.WordsOf(view).Pod() + " had the address, so only a service can be allowed"
	}
	if job := directory.GuessedJob(view, e.Client.Service); job != "" {
		text += "; " + directory.RunWarning("the client", job)
	}
	return text
}

// decidedState returns the state of an edge that has a decision, or "".
func decidedState(d flow.Decision) string {
	switch {
	case d.Accepted:
		return stateAccepted
	case !d.At.IsZero():
		return stateRefused
	}
	return ""
}

// lacksOnlyRule reports whether a mode has let an edge pass, and a missing rule is all that speaks against it.
func lacksOnlyRule(e *flow.Edge, row *api.HeldEdge) bool {
	byMode := e.Waiver == flow.ByAlertMode || e.Waiver == flow.ByLearnMode
	return byMode && !e.Suspicious() && row.Rule == "" && len(row.DeniedBy) > 0
}

// outlivedPolicy reports whether an edge is in review only because of a policy that no longer isolates its ends.
func outlivedPolicy(e *flow.Edge, d policy.Decision) bool {
	wasDenied := e.Requested() && e.Waiver != flow.ByOneOff && e.Waiver != flow.ByTemporaryRule
	return wasDenied && !e.Suspicious() && d.Verdict == policy.Allow && !allowedByRule(d)
}

// requestReason describes how policy treated the connections of an edge.
func requestReason(e *flow.Edge, d policy.Decision) string {
	alwaysPassed := e.Passed() > 0 && e.Denied() == 0
	onlyServerDrops := e.AtServer.Denied > 0 && e.AtClient.Denied == 0 && d.Ingress.Verdict != policy.Allow
	switch {
	case !e.Requested() && e.Last.IsZero():
		return "it was decided before it was used"
	case !e.Requested():
		return "it was decided although it needed no review"
	case e.Alerted() && e.Waiver == "" && e.Server.Kind == identity.World && e.Server.Name != "":
		return "policy denies this name; it passed in mode alert, or because an allowed name has the same address"
	case alwaysPassed || e.Alerted():
		return cmp.Or(e.Waiver, flow.ByAlertMode).Reason()
	case d.Egress.Verdict != policy.Allow && d.Egress.Reason != "" && !onlyServerDrops:
		return d.Egress.Reason
	case d.Ingress.Verdict != policy.Allow && d.Ingress.Reason != "":
		return d.Ingress.Reason
	}
	return "policy denied it"
}

// deniedBy returns the services at the ends that deny an edge.
func deniedBy(e *flow.Edge, d policy.Decision, known bool) (services []string) {
	if known && d.Egress.Verdict != policy.Allow && e.Client.Kind == identity.Pod {
		services = append(services, e.Client.String())
	}
	if known && d.Ingress.Verdict != policy.Allow && e.Server.Kind == identity.Pod {
		services = append(services, e.Server.String())
	}
	return slices.Compact(services)
}

// denyRule returns the name of a Deny rule that decided at either end, or "".
func denyRule(d policy.Decision) string {
	for _, side := range []policy.SideDecision{d.Egress, d.Ingress} {
		if side.Verdict != policy.Allow && side.Rule != "" {
			return side.Rule
		}
	}
	return ""
}

// AcceptedWithoutRule returns the accepted edges for which the policies or shadows of a service lack a rule.
func (ob *Observer) AcceptedWithoutRule(ev *Evidence, service string) (out []flow.Edge) {
	for _, e := range ev.Edges {
		if !e.Decision.Accepted {
			continue
		}
		row := ob.reviewRow(ev, &e)
		if row.Rule == "" && slices.Contains(append(row.DeniedBy, ob.shadowDeniers(ev.View, &e)...), service) {
			out = append(out, e)
		}
	}
	return out
}

// isDecidable reports whether review lists an edge, or a policy or shadow denies it although it was learned.
func (ob *Observer) isDecidable(ev *Evidence, e *flow.Edge) bool {
	if ob.reviewRow(ev, e).State != "" {
		return true
	}
	return ob.isDenied(ev.View, e) || len(ob.shadowDeniers(ev.View, e)) > 0
}

// shadowDeniers returns the services that would deny an edge if all shadows were promoted.
func (ob *Observer) shadowDeniers(view *identity.View, e *flow.Edge) []string {
	s := ob.desired.Snapshot().At(view).WithoutQuarantines()
	if s.Policies.Shadows == nil {
		return nil
	}
	d, known := decideEdge(s.WithSet(s.Policies.Shadows.Set), e)
	return deniedBy(e, d, known)
}

// reachesNoServer reports whether a denied edge would reach no server even if it were allowed.
func (ob *Observer) reachesNoServer(ev *Evidence, e *flow.Edge) bool {
	if e.Server.Addr.IsValid() {
		return ob.index.LastOwner(e.Server.Addr, e.Last) != nil
	}
	server, running := ev.Services[e.Server.Service]
	if e.Server.Kind != identity.Pod || !running || !e.Protocol.HasPorts() {
		return false
	}
	if e.Passed() > 0 || len(e.VIPs.Items) > 0 {
		return false
	}
	return !slices.Contains(server.Listening, identity.ContainerPort{Protocol: e.Protocol, Port: e.Port})
}

// permanentDecision evaluates an edge without quarantines and without the rules that expire. It returns the first denial
// among the workloads of its ends, and false if an end is unknown.
func (ob *Observer) permanentDecision(view *identity.View, e *flow.Edge) (d policy.Decision, known bool) {
	return decideEdge(ob.desired.Snapshot().At(view).WithoutQuarantines().Permanent(), e)
}

// decideOutsideClients is like permanentDecision, without the addresses that a user has denied. denied is the value of
// [api.HeldEdge.Addresses].
func (ob *Observer) decideOutsideClients(view *identity.View, e *flow.Edge) (d policy.Decision, denied []string, known bool) {
	s := ob.desired.Snapshot().At(view).WithoutQuarantines().Permanent()
	world, seen := s.World(), resolve.SeenEdge(view, e)
	world.Outcome = nil // regardless of modes
	seen.Clients = impact.WithoutBanned(s.Policies.Set, &seen)
	d, _, known = world.Strictest(&seen)
	return d, impact.DeniedClients(&world, seen), known
}

func decideEdge(s *state.State, e *flow.Edge) (d policy.Decision, known bool) {
	world := s.World()
	world.Outcome = func(d policy.Decision, _ policy.Connection) policy.Verdict { return d.Verdict } // regardless of modes
	seen := resolve.SeenEdge(s.View, e)
	d, _, known = world.Strictest(&seen)
	return d, known
}

// isDenied reports whether the permanent rules deny an edge.
func (ob *Observer) isDenied(view *identity.View, e *flow.Edge) bool {
	d, known := ob.permanentDecision(view, e)
	return known && d.Verdict != policy.Allow
}

// hasRule reports whether a permanent rule allows an edge.
func (ob *Observer) hasRule(view *identity.View, e *flow.Edge) bool {
	d, known := ob.permanentDecision(view, e)
	return known && allowedByRule(d)
}

func allowedByRule(d policy.Decision) bool {
	return d.Verdict == policy.Allow && (d.Egress.Isolated || d.Ingress.Isolated)
}
