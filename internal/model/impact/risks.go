package impact

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// risks describes traffic that was never observed and that a change would begin to deny: declared dependencies,
// servers on another port, and outside hosts at another address. If the change restricts anything, dependencies with an unknown server count too.
func (c *comparison) risks() []string {
	out := slices.Clone(c.Unread)
	denies := c.beginsToDeny
	restricts := len(c.Result.Created) > 0 || anyService(c.Plan, c.namespace, startsEnforcing(c.Plan))
	for _, d := range c.Unseen {
		unknownServer := d.Server == flow.End{}
		if unknownServer && restricts || !unknownServer && denies(&flow.Edge{Key: d.Key}) {
			out = append(out, d.String())
		}
	}
	edges := flow.Resolve(c.Edges, c.View)
	for _, e := range flow.UnsettledPorts(edges, c.View) {
		moved := *e
		moved.Port = 40001 - e.Port%2 // another ephemeral port
		if denies(&moved) && !denies(e) {
			out = append(out, fmt.Sprintf("%s: the kernel may have chosen this port; declare it if it is fixed, or allow %s/32768-60999, or restart the server and generate again", e.Key, e.Protocol))
		}
	}
	for _, e := range edges {
		if !e.Fragile() || !e.Allowed() {
			continue
		}
		moved := e
		why := "no DNS lookup was seen, so the rule breaks if the host moves"
		if e.Client.Addr.IsValid() {
			moved.Client.Addr = e.Client.Addr.Next()
			why = "the rule breaks if the client gets another address, as load balancers do"
		} else {
			moved.Server.Addr = e.Server.Addr.Next()
		}
		if denies(&moved) && !denies(&e) {
			out = append(out, e.Key.String()+": "+why)
		}
	}
	if more := len(out) - change.MaxWarnings; more > 0 {
		out = append(out[:change.MaxWarnings], fmt.Sprintf("and %d more; see: bulkhead review", more))
	}
	return out
}

// beginsToDeny reports whether the next policies or modes deny an edge that the current ones do not. An unknown
// client is represented by an outside address.
func (c *comparison) beginsToDeny(e *flow.Edge) bool {
	seen := c.Resolve(e)
	if len(seen.Clients) == 0 {
		seen.Clients = []identity.Peer{{Addr: resolve.SomeWorld}}
	}
	was, wasOutcome, _ := c.now.Strictest(&seen)
	will, willOutcome, ok := c.next.Strictest(&seen)
	return ok && (will.Verdict == policy.Deny && was.Verdict != policy.Deny || willOutcome == policy.Deny && wasOutcome != policy.Deny)
}
