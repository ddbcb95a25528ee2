package patch

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Accept adds the rules that one service lacks for edges that a review has accepted. The ports of a pool, which review
// offers as a whole, become a range.
func (b *Builder) Accept(service string, edges []flow.Edge) {
	pools := flow.Pools(edges, func(*flow.Edge) bool { return true })
	done := map[string]bool{}
	for i := range edges {
		e := &edges[i]
		calls := callsOfEdge(b.source.State.View, e)
		if len(calls) == 0 {
			b.Obstaclef("%s: one of its ends is no longer known", e.Key)
		}

		for _, c := range calls {
			_, fromPod := b.podAddress(c.Client.String())
			if _, toPod := b.podAddress(c.Server.String()); fromPod || toPod {
				b.Notef("%s gets no rule, which would apply to later owners of the address", c)
				continue
			}

			c.Reason = reasons.Reason{Basis: api.BasisAccepted}
			if c.Server.String() != service {
				c.Only = []policy.Direction{policy.Egress}
			} else if c.Client.String() != service {
				c.Only = []policy.Direction{policy.Ingress}
			}
			if at := slices.IndexFunc(pools, func(p flow.Pool) bool { return p.Contains(e.Key) }); at >= 0 {
				c.Port, c.EndPort = pools[at].First, pools[at].Last
			}

			if !done[c.String()] {
				done[c.String()] = true
				b.Write(b.Writer.Allow, c)
			}
		}
	}
}

func callsOfEdge(view *identity.View, e *flow.Edge) (out []permit.Call) {
	seen := resolve.SeenEdge(view, e)
	for _, client := range seen.Clients {
		for _, server := range seen.Servers {
			c := policy.Connection{Client: client, Server: server, Protocol: seen.Protocol, Port: seen.Port, Names: seen.Names}
			// An edge without a recorded address stands for every outside host, not for the example that represents them.
			if e.Client == (flow.End{}) && len(e.Addrs.Items) == 0 {
				c.Client = identity.Peer{}
			}
			if e.Server == (flow.End{}) && len(e.Addrs.Items) == 0 {
				c.Server = identity.Peer{}
			}
			out = append(out, permit.CallsOf(view, c)...)
		}
	}
	return out
}

// decidedEdges returns the edges that are part of the calls.
func decidedEdges(edges []flow.Edge, calls []permit.Call) (out []api.Connection) {
	for i := range edges {
		e := &edges[i]
		if slices.ContainsFunc(calls, func(c permit.Call) bool { return hasEdge(c, e) }) {
			out = append(out, NameOf(e.Key))
		}
	}
	return out
}

// onlyDecides reports whether the ends that allow a call already get no rule for it.
func (b *Builder) onlyDecides(c permit.Call) bool {
	r := b.request
	if r.Ahead || r.Future || !c.Until.IsZero() || b.source.Namespace != "" || !b.fitsDecision(c) {
		return false
	}

	// A review that refuses the call later edits no files, so applying them again would bring the rule back. The decision
	// is recorded only if the active policies allow the call too.
	if r.Folder != nil {
		return b.Writer.Passes(c) && b.active().Passes(c)
	}

	// Unlike a rule, a decision needs no signature. A learned call gets its rule from its traffic, and an undo must not take
	// that away.
	return b.source.Signed || (b.isLearned(c) && b.Writer.Passes(c))
}

// isLearned reports whether generated policies include a call because of its traffic.
func (b *Builder) isLearned(c permit.Call) bool {
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		if hasEdge(c, e) && e.Allowed() && e.Count() > 0 {
			return true
		}
	}
	return false
}

// unseen returns the named calls between services that have not happened, and still need a decision. A policy that is
// generated from evidence then includes an allowed call, and a preview names a denied one that it would open.
func (b *Builder) unseen() (out []api.Connection) {
	if len(b.request.Calls) == 0 {
		return nil
	}
	isolated := func(w *identity.Workload, d policy.Direction) bool {
		return slices.ContainsFunc(b.Writer.Result().About(w, d), func(p *policy.Policy) bool { return p.Isolates(d) })
	}
	for _, c := range b.decided {
		if !c.Explicit || !isBetweenServices(c) || b.isRecorded(c) {
			continue
		}
		name := api.Connection{Client: c.Client.String(), Server: c.Server.String(), Protocol: c.Protocol.String(), Port: c.Port}
		atClient, atServer := isolated(c.Client.Workload, policy.Egress), isolated(c.Server.Workload, policy.Ingress)
		written := !atClient && !atServer
		if !b.request.Deny {
			written = atClient && atServer && !b.Writer.ReliesOnWiderRule(c)
		}
		if !written && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// fitsDecision reports whether a review decision can stand for a call.
func (b *Builder) fitsDecision(c permit.Call) bool { return isBetweenServices(c) || b.isRecorded(c) }

// isBetweenServices reports whether a call has one port, and a service at each end.
func isBetweenServices(c permit.Call) bool {
	return c.Client.Workload != nil && c.Server.Workload != nil && c.EndPort <= c.Port
}

// hasEdge reports whether an edge is part of a call.
func hasEdge(c permit.Call, e *flow.Edge) bool {
	return isOnPort(c, e) && includes(c.Client, e.Client) && includes(c.Server, e.Server)
}

func isOnPort(c permit.Call, e *flow.Edge) bool {
	return e.Protocol == c.Protocol && c.Port <= e.Port && e.Port <= max(c.Port, c.EndPort)
}

// isRecorded reports whether an edge stands for exactly a call.
func (b *Builder) isRecorded(c permit.Call) bool {
	return c.EndPort <= c.Port && slices.ContainsFunc(decidedEdges(b.source.Edges, []permit.Call{c}), func(e api.Connection) bool {
		return e.Client == c.Client.String() && e.Server == c.Server.String()
	})
}

// needsPin reports whether only a Deny rule can keep a later step from lifting the denial of a call unnoticed. A preview
// names the refused edges that it opens, and a step that opens the whole world says so. A team records no refusal. A
// call that was never allowed needs no pin, unless it is that of an outside client, which users ban in advance.
func (b *Builder) needsPin(c permit.Call) bool {
	isWorld := func(end permit.End) bool {
		return end.Peer.Network == policy.NetworkWorld || (end.Peer.IPBlock != nil && strings.HasSuffix(end.Peer.IPBlock.CIDR, "/0"))
	}
	switch {
	case isWorld(c.Client) || isWorld(c.Server):
		return false
	case c.Client.Peer.IPBlock != nil:
		return true
	}
	recordsRefusal := b.source.Namespace == "" && b.fitsDecision(c)
	return !recordsRefusal && b.Writer.Passes(c)
}

func includes(end permit.End, recorded flow.End) bool {
	switch p := end.Peer; {
	case end.Workload != nil:
		return recorded.Kind == identity.Pod && recorded.Service == end.Workload.Service
	case p.Network == policy.NetworkWorld:
		return recorded.Kind == identity.World
	case p.DNSName != "":
		return recorded.Kind == identity.World && policy.MatchesName(p.DNSName, recorded.Name)
	case p.IPBlock != nil:
		block, _ := netip.ParsePrefix(p.IPBlock.CIDR) // the writer has validated it
		return block.Contains(recorded.Addr)
	case p.NodeSelector != nil:
		_, isOtherNode := recorded.NodeName()
		return isOtherNode || recorded.Kind == identity.Node
	}
	return recorded.String() == end.String()
}

// NameOf returns the name of an edge in [api.Patch.Edges].
func NameOf(k flow.Key) api.Connection {
	return api.Connection{Client: k.Client.String(), Server: k.Server.String(), Protocol: k.Protocol.String(), Port: k.Port}
}
