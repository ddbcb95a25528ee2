package query

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// canDeny reports whether a plan can lead to new denials. Other plans, such as the switch to mode learn, never
// wait for other nodes.
func canDeny(p *desired.Plan, view *identity.View) bool {
	for _, x := range p.Diff {
		if !x.Shadow {
			return true
		}
	}
	return startsEnforcing(p, view)
}

func startsEnforcing(p *desired.Plan, view *identity.View) bool {
	return anyService(p, view, func(s identity.Service) bool {
		return p.Modes.Of(s) == policy.Enforce && p.ModesBefore.Of(s) != policy.Enforce
	})
}

// newlyEnforced lists the running services that a plan puts in mode enforce.
func newlyEnforced(p *desired.Plan, view *identity.View) []identity.Service {
	found := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		if !w.HostNetwork && p.Modes.Of(w.Service) == policy.Enforce && p.ModesBefore.Of(w.Service) != policy.Enforce {
			found[w.Service] = true
		}
	}
	return resolve.SortedServices(found)
}

// enforces reports whether any service is in mode enforce after a plan.
func enforces(p *desired.Plan, view *identity.View) bool {
	return anyService(p, view, func(s identity.Service) bool { return p.Modes.Of(s) == policy.Enforce })
}

// anyService tests the running services, those with their own mode, and one with the default mode.
func anyService(p *desired.Plan, view *identity.View, test func(identity.Service) bool) bool {
	return test(identity.Service{}) || slices.ContainsFunc(slices.Concat(p.Modes.Named(), p.ModesBefore.Named()), test) ||
		slices.ContainsFunc(view.Workloads, func(w *identity.Workload) bool { return test(w.Service) })
}

// riskFinder finds traffic that was never observed and that a plan would begin to deny.
type riskFinder struct {
	plan *desired.Plan
	view *identity.View
}

// risks describes the declared dependencies and outside addresses that a plan endangers.
func risks(p *desired.Plan, ev *observe.Evidence) []string {
	f, out := riskFinder{p, ev.View}, slices.Clone(ev.Unread)
	restricts := len(p.Result.Created) > 0 || startsEnforcing(p, ev.View)
	for _, d := range ev.Unseen {
		unknownServer := d.Server == flow.End{}
		if unknownServer && restricts || !unknownServer && f.beginsToDeny(&flow.Edge{Key: d.Key}) {
			out = append(out, d.String())
		}
	}
	for _, e := range flow.Resolve(ev.Edges, ev.View) {
		if !e.Fragile() || !e.Allowed() {
			continue
		}
		moved := e
		if moved.Server.Addr = e.Server.Addr.Next(); f.beginsToDeny(&moved) && !f.beginsToDeny(&e) {
			out = append(out, e.Key.String()+": no DNS lookup was seen, so the rule breaks if the host moves")
		}
	}
	if more := len(out) - desired.MaxWarnings; more > 0 {
		out = append(out[:desired.MaxWarnings], fmt.Sprintf("and %d more; see: bulkhead review", more))
	}
	return out
}

// beginsToDeny reports whether the plan's policies or modes deny an edge that the current ones do not. An unknown
// client is represented by an outside address.
func (f riskFinder) beginsToDeny(e *flow.Edge) bool {
	seen := resolve.SeenEdge(f.view, e)
	if len(seen.Clients) == 0 {
		seen.Clients = []identity.Peer{{Addr: resolve.SomeWorld}}
	}
	now, next := desired.World(f.view, f.plan.Before.Set, f.plan.ModesBefore), desired.World(f.view, f.plan.After.Set, f.plan.Modes)
	was, wasOutcome, _ := now.Strictest(&seen)
	will, willOutcome, ok := next.Strictest(&seen)
	return ok && (will.Verdict == policy.Deny && was.Verdict != policy.Deny || willOutcome == policy.Deny && wasOutcome != policy.Deny)
}
