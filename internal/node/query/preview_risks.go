package query

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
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

// risks describes the declared dependencies and outside addresses that a plan endangers.
func risks(p *desired.Plan, ev *observe.Evidence) []string {
	now, next := desired.World(ev.View, p.Before.Set, p.ModesBefore), desired.World(ev.View, p.After.Set, p.Modes)
	restricts := len(p.Result.Created) > 0 || startsEnforcing(p, ev.View)
	out := slices.Concat(ev.Unread, impact.Risks(ev.View, ev.Edges, ev.Unseen, now, next, restricts))
	if more := len(out) - desired.MaxWarnings; more > 0 {
		out = append(out[:desired.MaxWarnings], fmt.Sprintf("and %d more; see: bulkhead review", more))
	}
	return out
}
