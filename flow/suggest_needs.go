package flow

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// everyPod is the end that stands for all workloads of the cluster.
var everyPod = End{Kind: identity.Pod}

// need is a peer that must be allowed in one direction, with its ports. Rules are generated from needs.
type need struct {
	peer     End             // the zero End means every outside address
	public   bool            // limits the zero End to public addresses
	selector identity.Labels // if set, replaces the peer's own selector
	explicit *policy.Peer    // if set, is written into the rule instead of peer
	ports    []ports         // sorted; if both ports and span are empty, all ports
	span     portRange       // a range of ports, used instead of the list
	reason   reason          // zero if it allows only what was observed
	question string          // the ID of the question whose answer it implements
	edges    []*Edge         // its evidence
	fragile  bool            // see [Edge.Fragile]
	addrs    []netip.Addr
	vips     []netip.Addr
}

type ports struct {
	protocol identity.Protocol
	port     uint16
}

func portOf(e *Edge) ports { return ports{e.Protocol, e.Port} }

func (p ports) String() string { return PortName(p.protocol, p.port) }

func (p ports) compare(o ports) int {
	return cmp.Or(cmp.Compare(p.protocol, o.protocol), cmp.Compare(p.port, o.port))
}

// needKey identifies the need that an edge contributes to.
type needKey struct {
	peer     End
	group    string
	reason   reason
	question string
	span     portRange
}

func (k needKey) compare(o needKey) int {
	return cmp.Or(
		cmp.Compare(k.reason.inference(), o.reason.inference()),
		k.peer.Compare(o.peer),
		cmp.Compare(k.group, o.group),
		cmp.Compare(k.reason.text, o.reason.text),
		cmp.Compare(k.question, o.question),
		cmp.Compare(k.span.protocol, o.span.protocol),
		cmp.Compare(k.span.first, o.span.first),
		cmp.Compare(k.span.last, o.span.last),
	)
}

type needSet map[needKey]*need

func (set needSet) add(k needKey, p ports) *need {
	if set[k] == nil {
		set[k] = &need{peer: k.peer, span: k.span, reason: k.reason}
	}
	if k.span == (portRange{}) {
		set[k].ports = append(set[k].ports, p)
	}
	return set[k]
}

// addNeed adds a need that has a peer, a reason, and either a list of ports or all of them.
func (set needSet) addNeed(n need) {
	k := needKey{peer: n.peer, reason: n.reason, question: n.question}
	if have := set[k]; have != nil {
		n.ports = slices.Concat(have.ports, n.ports)
		n.edges = slices.Concat(have.edges, n.edges)
	}
	n.ports = slices.Clone(n.ports)
	set[k] = &n
}

// needs groups the edges of one direction by peer. The result is sorted: services, named peers,
// outside hosts, and then inferred needs.
func (s *suggester) needs(svc identity.Service, dir policy.Direction) []need {
	set := needSet{}
	s.addEdges(set, svc, dir, reason{})
	for _, live := range s.standbyOf[svc] {
		s.addEdges(set, live, dir, inferred("standby", "needed when the Service is switched to this track."))
	}
	s.addOtherPlacements(set, svc, dir)
	if dir == policy.Ingress && !s.ObservedOnly {
		s.addResolver(set, svc)
	}
	out := make([]need, 0, len(set))
	keys := slices.AppendSeq(make([]needKey, 0, len(set)), maps.Keys(set))
	slices.SortFunc(keys, needKey.compare)
	for _, k := range keys {
		n := set[k]
		slices.SortFunc(n.ports, ports.compare)
		n.ports = slices.Compact(n.ports)
		out = append(out, *n)
	}
	return withoutCovered(out)
}

// addEdges adds the needs of a service's edges to set. If set belongs to another service that inherits these needs, why is
// the reason for that; otherwise it is zero.
func (s *suggester) addEdges(set needSet, svc identity.Service, dir policy.Direction, why reason) {
	nodes := s.nodeGroups(svc, dir)
	replaced := s.addAnswers(set, svc, dir)
	for _, e := range s.edgesOf(svc, dir) {
		// An upstream has the same reason whether or not the built-in rule allows it now, so that it gets one rule.
		var asUpstream reason
		if dir == policy.Egress && s.upstreams[e] != nil {
			asUpstream = remark(reasons.UpstreamText)
			if s.builtIn(e, dir) {
				for _, end := range s.upstreams[e] {
					s.addEdge(set, needKey{peer: end, reason: cmp.Or(why, asUpstream)}, e, dir)
				}
			}
		}
		if s.builtIn(e, dir) || !s.canExpress(e) || replaced[e] {
			continue
		}
		for _, end := range s.peerEnds(e, dir) {
			if s.coveredByAnswer(svc, e, end) {
				continue
			}
			if e.Server == (End{}) {
				s.noteUnrecordedServers(e, end)
			}
			_, isNode := end.NodeName()
			fromOwnNode := dir == policy.Ingress && s.isOwnNodeCall(e)
			if isNode || fromOwnNode || (dir == policy.Ingress && s.mayMoveAway(e)) {
				end = nodes[portOf(e)]
			}
			dynamic := s.dynamic[e]
			k := needKey{peer: end, span: dynamic.portRange, reason: cmp.Or(s.unseenReason(e), why, dynamic.reason, asUpstream)}
			s.addEdge(set, k, e, dir)
		}
	}
}

func (s *suggester) addEdge(set needSet, k needKey, e *Edge, dir policy.Direction) {
	var selector identity.Labels
	if g := s.groupOf(e, k.peer.Service, dir); g != nil {
		k.peer.Service = g.Services[0]
		k.group = g.id
		selector = g.Selector
	}
	n := set.add(k, portOf(e))
	if e.Protocol == identity.UDP && e.IsDNS() && !s.ObservedOnly { // a truncated response is requested again over TCP
		set.add(k, ports{identity.TCP, e.Port})
	}
	n.selector = selector
	n.edges = append(n.edges, e)
	n.addrs = append(n.addrs, addrsOf(e, dir)...)
	privateClient := dir == policy.Ingress && k.peer.Addr.IsGlobalUnicast() && !isPublic(k.peer.Addr)
	n.fragile = n.fragile || e.Fragile() || privateClient
	for _, vip := range e.VIPs.Items {
		n.vips = append(n.vips, vip.What.Key.Addr)
	}
}

// unseenReason returns the reason for an edge that is allowed although it was never used, and otherwise the zero value.
func (s *suggester) unseenReason(e *Edge) reason {
	switch {
	case !e.acceptedUnseen():
		return reason{}
	case s.ofAgents[e]:
		return throughAgent
	case e.Client == apiServer:
		return inferred("api-server", "the API server is a declared client, or may have called it from the pod's own node.")
	case e.Decision.Change != "":
		return reason{basis: api.BasisAccepted, name: reasons.Declared, text: "allowed by a user before it was used."}
	}
	return reason{basis: api.BasisAccepted, name: reasons.Declared, text: "declared in a manifest and accepted in review."}
}

// withoutCovered removes from the needs for single services the ports that a need for every pod already allows.
func withoutCovered(needs []need) (out []need) {
	wide := filter(needs, func(n need) bool { return n.peer == everyPod })
	if len(wide) == 0 {
		return needs
	}
	covered := func(p ports) bool {
		return slices.ContainsFunc(wide, func(o need) bool { return len(o.ports) == 0 || slices.Contains(o.ports, p) })
	}
	for _, n := range needs {
		if n.peer.Kind == identity.Pod && n.peer != everyPod && len(n.ports) > 0 {
			n.ports = slices.DeleteFunc(slices.Clone(n.ports), covered)
			if len(n.ports) == 0 {
				continue
			}
		}
		out = append(out, n)
	}
	return out
}

// filter returns the elements for which keep is true, in a new slice.
func filter[T any](list []T, keep func(T) bool) (out []T) {
	for _, v := range list {
		if keep(v) {
			out = append(out, v)
		}
	}
	return out
}
