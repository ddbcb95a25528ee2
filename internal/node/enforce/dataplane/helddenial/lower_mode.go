package helddenial

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	maxUnheld = 2000 // as for any other effect
	maxNamed  = 10   // people read these
)

// Unheld returns the calls whose denial a change moves away from a service that leaves mode enforce, as the gains of that
// service, and a warning that names them. Such a service holds nothing, because a lower mode must never wait for another
// node. It returns nil and "" if there are none. Both states need the same view.
func Unheld(before, after *state.State) (*api.Effect, string) {
	lowered, tightened := opposedEnds(before, after)
	if len(lowered) == 0 {
		return nil, ""
	}

	words := directory.WordsOf(after.View)
	out := &api.Effect{}
	var calls []string
	listed := map[string]bool{}
	for _, me := range lowered {
		for _, peer := range tightened {
			for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
				ports := change{before, after, me}.movedPorts(dir, peer)
				if len(ports) == 0 {
					continue
				}
				if len(out.Changes) == maxUnheld {
					out.Truncated = true
					return out, warning(calls, true)
				}

				row, call := describe(words, me.Service, dir, peer.Service, ports)
				if key := fmt.Sprint(row); !listed[key] { // the variants of a service may be alike in this
					listed[key] = true
					out.Changes, calls = append(out.Changes, row), append(calls, call)
				}
			}
		}
	}
	if len(calls) == 0 {
		return nil, ""
	}
	return out, warning(calls, false)
}

// opposedEnds returns the running workloads that leave mode enforce, and those that may deny more. One stands for all
// workloads of its service that no policy distinguishes.
func opposedEnds(before, after *state.State) (lowered, tightened []*identity.Workload) {
	isLowered := func(w *identity.Workload) bool { return before.Enforces(w) && !after.Enforces(w) }
	isTightened := func(w *identity.Workload) bool { return mayDenyMore(before, after, w) }
	if all := after.View.Workloads; !slices.ContainsFunc(all, isLowered) || !slices.ContainsFunc(all, isTightened) {
		return nil, nil
	}

	for _, p := range effect.NewUniverse(after.View, before.Policies.Set, after.Policies.Set).Pods {
		switch {
		case p.Kind != effect.Running || !state.Runs(p.Workload):
		case isLowered(p.Workload):
			lowered = append(lowered, p.Workload)
		case isTightened(p.Workload):
			tightened = append(tightened, p.Workload)
		}
	}
	return lowered, tightened
}

// movedPorts returns the ports whose denial moves from the workload to a peer, for any of its addresses.
func (c change) movedPorts(dir policy.Direction, peer *identity.Workload) (out portset.Set) {
	for _, addr := range peer.Addrs {
		out = out.Or(c.denial(dir, peer, addr).Ports)
	}
	return out
}

// describe returns the calls between a service and a peer as a row of an effect, and as text.
func describe(words directory.Words, me identity.Service, dir policy.Direction, peer identity.Service, ports portset.Set) (api.PermissionChange, string) {
	row := api.PermissionChange{Service: me.String(), Direction: dir.String(), Peer: peer.String(), Gains: ports.String()}
	row.Display.Service = apirow.IfOther(words.Service(me), row.Service)
	row.Display.Peer = apirow.IfOther(words.Service(peer), row.Peer)

	client, server := me, peer
	if dir == policy.Ingress {
		client, server = server, client
	}
	return row, fmt.Sprintf("%s → %s (%s)", words.Service(client), words.Service(server), ports)
}

func warning(calls []string, truncated bool) string {
	list := count.List(calls, maxNamed)
	if truncated {
		list += ", at least"
	}
	if len(calls) > maxNamed {
		list += ` (see the field "transient" of --dry-run -o json)`
	}
	return "one end of these calls leaves mode enforce while the other begins to deny them, so they can pass until both have their rules: " +
		list + "; to avoid that, lower the mode in a later change"
}
