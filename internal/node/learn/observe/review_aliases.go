package observe

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const reasonRefusedHost = "a rule for it would also allow a denied call to the same host"

// holdRefusedHosts holds the edges that reach a refused name under an alias or an address, unless a rule for that host
// decides them. A Deny rule cannot have a name, so a generated policy would otherwise allow the refused call.
func (ob *Observer) holdRefusedHosts(holds map[flow.Key]flow.Hold, view *identity.View, edges []flow.Edge) {
	refused := map[flow.Key][]*flow.Edge{}
	for i := range edges {
		if e := &edges[i]; e.Refused() && e.Server.Kind == identity.World && e.Server.Name != "" {
			refused[e.Wide()] = append(refused[e.Wide()], e)
		}
	}

	for i := range edges {
		e := &edges[i]
		reachesRefused := slices.ContainsFunc(refused[e.Wide()], func(o *flow.Edge) bool { return isSameHost(e, o) })
		if !reachesRefused || e.Count() == 0 || !e.Decision.At.IsZero() || holds[e.Key].Reason != "" {
			continue
		}
		own, _ := ob.permanentDecision(view, e)
		world, _ := ob.permanentDecision(view, &flow.Edge{Key: e.Wide()})
		if own.Egress.Rule == "" || own.Egress.Rule == world.Egress.Rule {
			holds[e.Key] = flow.Hold{Reason: reasonRefusedHost, OnlyWaived: true}
		}
	}
}

// isSameHost reports whether the server of e is an address of a named one, or one is an alias of the other. Two names that
// only share an address are different hosts.
func isSameHost(e, named *flow.Edge) bool {
	return slices.Contains(named.NameList(), e.Server.Name) || slices.Contains(e.NameList(), named.Server.Name) ||
		slices.ContainsFunc(named.Addrs.Items, func(a flow.Seen[netip.Addr]) bool { return a.What == e.Server.Addr })
}
