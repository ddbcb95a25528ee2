package impact

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Risks describes traffic that was never observed and that a change would begin to deny: declared dependencies, and
// outside hosts at another address. If the change restricts anything, dependencies with an unknown server count too.
func Risks(view *identity.View, edges []flow.Edge, unseen []declared.Dependency, now, next simulate.World, restricts bool) (out []string) {
	denies := func(e *flow.Edge) bool { return beginsToDeny(view, &now, &next, e) }
	for _, d := range unseen {
		unknownServer := d.Server == flow.End{}
		if unknownServer && restricts || !unknownServer && denies(&flow.Edge{Key: d.Key}) {
			out = append(out, d.String())
		}
	}
	for _, e := range flow.Resolve(edges, view) {
		if !e.Fragile() || !e.Allowed() {
			continue
		}
		moved := e
		if moved.Server.Addr = e.Server.Addr.Next(); denies(&moved) && !denies(&e) {
			out = append(out, e.Key.String()+": no DNS lookup was seen, so the rule breaks if the host moves")
		}
	}
	return out
}

// beginsToDeny reports whether the next policies or modes deny an edge that the current ones do not. An unknown
// client is represented by an outside address.
func beginsToDeny(view *identity.View, now, next *simulate.World, e *flow.Edge) bool {
	seen := resolve.SeenEdge(view, e)
	if len(seen.Clients) == 0 {
		seen.Clients = []identity.Peer{{Addr: resolve.SomeWorld}}
	}
	was, wasOutcome, _ := now.Strictest(&seen)
	will, willOutcome, ok := next.Strictest(&seen)
	return ok && (will.Verdict == policy.Deny && was.Verdict != policy.Deny || willOutcome == policy.Deny && wasOutcome != policy.Deny)
}
