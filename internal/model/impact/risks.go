package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/upstream"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// risks describes what a change would begin to deny, apart from the observed calls.
func (c *comparison) risks(lookups []api.Consequence, ofPlans []string) []string {
	edges := flow.Resolve(c.Edges, c.View)
	out := slices.Concat(c.Unread, ofPlans, c.dependencyRisks(),
		c.portRisks(edges), c.addressRisks(edges), c.upstreamRisks(edges), c.lookupRisks(lookups))
	if more := len(out) - change.MaxWarnings; more > 0 {
		out = append(out[:change.MaxWarnings], fmt.Sprintf("and %d more; see: bulkhead review", more))
	}
	return out
}

// dependencyRisks describes the declared dependencies that would be denied. If the change restricts anything,
// dependencies with an unknown server count too.
func (c *comparison) dependencyRisks() (out []string) {
	restricts := len(c.Result.Created) > 0 || anyService(c.Plan, c.namespace, startsEnforcing(c.Plan))
	for _, d := range c.Unseen {
		atRisk := restricts
		if d.Server != (flow.End{}) {
			atRisk = c.beginsToDeny(&flow.Edge{Key: d.Key})
		}
		switch {
		case !atRisk:
		case d.Client == (flow.End{}):
			out = append(out, fmt.Sprintf("no client was seen on %s %s, so calls to it would be blocked",
				directory.WordsOf(c.View).End(d.Server.String()), flow.PortName(d.Protocol, d.Port)))
		case d.Server == (flow.End{}):
			out = append(out, fmt.Sprintf("%s: no connection of this CronJob was seen; run it once before you enforce; see: bulkhead review", d.Client))
		default:
			out = append(out, d.String())
		}
	}
	return out
}

// portRisks describes the edges that would be denied if their server listened on another ephemeral port.
func (c *comparison) portRisks(edges []flow.Edge) (out []string) {
	for _, e := range flow.UnsettledPorts(edges, c.View) {
		moved := *e
		moved.Port = otherEphemeralPort(e.Port)
		if c.beginsToDeny(&moved) && !c.beginsToDeny(e) {
			out = append(out, fmt.Sprintf("%s: the kernel may have chosen this port; "+
				"declare it if it is fixed, or allow %s/32768-60999, or restart the server and generate again", c.edgeText(e), e.Protocol))
		}
	}
	return out
}

// edgeText names an edge in a risk.
func (c *comparison) edgeText(e *flow.Edge) string {
	words := directory.WordsOf(c.View)
	return fmt.Sprintf("%s → %s %s", words.End(e.Client.String()), words.End(e.Server.String()), flow.PortName(e.Protocol, e.Port))
}

// otherEphemeralPort returns a port in the kernel's ephemeral range that differs from the given one.
func otherEphemeralPort(port uint16) uint16 {
	if port%2 == 0 {
		return 40001
	}
	return 40000
}

// addressRisks describes the edges that would be denied if their outside host had another address.
func (c *comparison) addressRisks(edges []flow.Edge) (out []string) {
	for i := range edges {
		e := &edges[i]
		if !e.Allowed() {
			continue
		}
		if risks := c.neighborRisks(e); len(risks) > 0 || !e.Fragile() {
			out = append(out, risks...)
			continue
		}
		moved := *e
		reason := "no DNS lookup was seen, so the rule breaks if the host moves"
		if e.Client.Addr.IsValid() {
			moved.Client.Addr = e.Client.Addr.Next()
			reason = "the rule breaks if the client gets another address, as load balancers do"
		} else {
			moved.Server.Addr = e.Server.Addr.Next()
		}
		if c.beginsToDeny(&moved) && !c.beginsToDeny(e) {
			out = append(out, c.edgeText(e)+": "+reason)
		}
	}
	return out
}

// upstreamRisks describes the queries of DNS servers that would be denied if their containers had other resolvers.
func (c *comparison) upstreamRisks(edges []flow.Edge) (out []string) {
	for _, q := range upstream.Queries(c.View, edges) {
		blocks := func(w simulate.World) bool { return w.Outcome(w.Judge(q.Restarted), q.Restarted) == policy.Deny }
		isNew := !q.LacksRule(c.now.Judge) || blocks(c.next) && !blocks(c.now)
		if q.Call.Protocol != identity.UDP || !q.LacksRule(c.next.Judge) || !isNew {
			continue
		}
		text := fmt.Sprintf("%s: this resolver loses its upstream if its container restarts with other resolvers; to add a rule: %s",
			q.Call, command.Protect(q.Call.Client.Display()))
		if !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out
}

// beginsToDeny reports whether the next policies or modes deny an edge that the current ones do not.
func (c *comparison) beginsToDeny(e *flow.Edge) bool {
	_, _, begins := c.newDenial(e)
	return begins
}

// newDenial is like beginsToDeny, and also returns the next decision and its outcome in the next modes. An unknown client is
// represented by an outside address.
func (c *comparison) newDenial(e *flow.Edge) (_ policy.Decision, outcome policy.Verdict, begins bool) {
	seen := c.Resolve(e)
	if len(seen.Clients) == 0 {
		seen.Clients = []identity.Peer{{Addr: directory.SomeWorld}}
	}
	before, outcomeBefore, _ := c.now.Strictest(&seen)
	after, outcomeAfter, ok := c.next.Strictest(&seen)
	newlyDenied := after.Verdict == policy.Deny && before.Verdict != policy.Deny
	newlyBlocked := outcomeAfter == policy.Deny && outcomeBefore != policy.Deny
	return after, outcomeAfter, ok && (newlyDenied || newlyBlocked)
}

// neighborRisks describes the outside clients of an edge that are allowed by an address in the network of their server.
// Such a client may be a workload that ended before it was identified, and its address then passes to another one.
func (c *comparison) neighborRisks(e *flow.Edge) (out []string) {
	if e.Client.Kind != identity.World {
		return nil
	}
	var networks []netip.Prefix
	for _, w := range c.View.In(e.Server.Service.Namespace) {
		if w.Service == e.Server.Service {
			networks = append(networks, w.Neighbourhoods()...)
		}
	}

	for _, client := range resolve.ClientsOf(c.View, e) {
		a := client.Addr
		if !slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) }) {
			continue
		}
		one, other := *e, *e
		one.Client.Addr, other.Client.Addr = a, a.Next()
		if c.beginsToDeny(&other) && !c.beginsToDeny(&one) {
			pod := directory.WordsOf(c.View).Pod()
			out = append(out, fmt.Sprintf("%s: this client may be a %s that was not identified; the rule also admits the next %s "+
				"that gets its address", c.edgeText(&one), pod, pod))
		}
	}
	return out
}
