package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
)

// End decides one direction of one workload for all ports at once. It agrees with [Set.EvaluateSide] for connections that
// address a peer directly, and is much cheaper when there are many peers.
type End struct {
	view    *identity.View
	subject *identity.Workload
	rules   orderedRules
}

// Ruling is the verdict for the ports that one rule decides.
type Ruling struct {
	Ports  portset.Set
	Allow  bool
	Rule   string  // as [SideDecision.Rule]; empty if the default decides
	Policy *Policy // nil for a built-in rule and for the default
	Index  int     // of the rule in Policy
}

// End returns one direction of a workload.
func (s *Set) End(v *identity.View, w *identity.Workload, d Direction) *End {
	return &End{view: v, subject: w, rules: s.orderedRules(w, d)}
}

// Isolated reports whether a policy denies by default at this end.
func (e *End) Isolated() bool { return e.rules.isolated() }

// Rulings divides all protocols and ports among the rules that decide them for a peer. names are as in [Connection].
//
// A workload without an address is evaluated as if it had started: it is behind the Services that select it, and inside
// the blocks that contain the networks of all pods.
func (e *End) Rulings(other identity.Peer, names []string) (out []Ruling) {
	q := &query{view: e.view, dir: e.rules.dir, subject: e.subject, other: other, names: names}
	q.unplaced = other.Workload != nil && !other.Addr.IsValid()

	rules := e.rules
	rules.admin = rulesFor(rules.admin, q)
	rules.spaces = rulesFor(rules.spaces, q)
	rules.baseline = rulesFor(rules.baseline, q)

	// No verdict changes between two neighbouring boundaries, so the first port stands for the whole span.
	boundaries := rules.boundaries(q, make([]portset.Point, 0, 32))
	for i, first := range boundaries[:len(boundaries)-1] {
		q.protocol = first.Protocol()
		q.port = first.Port()
		f := rules.decide(q, byAddress)
		r := Ruling{Allow: f.allow, Rule: f.builtIn}
		if f.rule != nil {
			r = Ruling{Allow: f.allow, Rule: f.rule.name, Policy: f.rule.policy.Policy, Index: f.rule.index}
		}

		at := slices.IndexFunc(out, func(o Ruling) bool { return o.Rule == r.Rule })
		if at < 0 {
			at = len(out)
			out = append(out, r)
		}
		out[at].Ports = appendSpan(out[at].Ports, portset.Span{Low: first, High: boundaries[i+1] - 1})
	}
	return out
}

// appendSpan adds a span that follows all points of a set.
func appendSpan(set portset.Set, next portset.Span) portset.Set {
	if n := len(set); n > 0 && set[n-1].High+1 == next.Low {
		set[n-1].High = next.High
		return set
	}
	return append(set, next)
}

// rulesFor returns the rules that can match the peer of a query on some port.
func rulesFor(rules []*rule, q *query) (out []*rule) {
	dependsOnPort := func(p peer) bool { return p.kind == PeerService || p.isDNS() }
	for _, r := range rules {
		// Only an address that is not a pod's can have different roles on different ports.
		if q.other.Workload == nil || r.matchPeers(q) != noMatch || slices.ContainsFunc(r.peers, dependsOnPort) {
			out = append(out, r)
		}
	}
	return out
}

// boundaries returns the sorted points at which the verdict for a peer can change, from the first point to the one after
// the last. It overwrites buffer.
func (l *orderedRules) boundaries(q *query, buffer []portset.Point) []portset.Point {
	out := append(buffer[:0], 0, portset.All[0].High+1)
	add := func(p identity.Protocol, first, last uint16) {
		out = append(out, portset.At(p, first), portset.At(p, last)+1)
	}

	server := q.subject
	if q.dir == Egress {
		server = q.other.Workload
		for _, protocol := range []identity.Protocol{identity.UDP, identity.TCP} {
			add(protocol, dnsPort, dnsPort)
			for _, b := range resolverPorts(q.view, q.subject, protocol) {
				add(protocol, b.port, b.port)
			}
		}
	}
	if server != nil {
		for _, p := range server.Ports {
			add(p.Protocol, p.Port, p.Port)
		}
	}
	if l.closer != nil {
		for _, port := range q.subject.ProbePorts {
			add(identity.TCP, port, port)
		}
	}

	l.each(func(r *rule, _ bool, _ int32) {
		for _, p := range r.ports {
			add(p.protocol, p.low, p.high)
		}
		for i := range r.peers {
			if s := r.peers[i].service; s != nil {
				for _, e := range q.view.Endpoints(s.Namespace, s.Name) {
					add(e.Protocol, e.Port, e.Port)
				}
			}
		}
	})
	slices.Sort(out)
	return slices.Compact(out)
}

// coversPods reports whether sorted blocks contain the networks of all pods, in the first address family that pods have.
func coversPods(v *identity.View, blocks []netip.Prefix) bool {
	networks := v.Neighbourhoods()
	for _, n := range networks {
		if n.Addr().Is4() != networks[0].Addr().Is4() {
			break
		}
		if b := containing(blocks, n.Addr()); len(b) == 0 || b[0].Bits() > n.Bits() {
			return false
		}
	}
	return len(networks) > 0
}
