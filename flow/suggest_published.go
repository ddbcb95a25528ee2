package flow

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// askPublished asks who may call each port that has clients outside the cluster. A few clients may be the only
// intended ones, the first visitors of a public site, or scanners, and nothing in the traffic distinguishes these.
func (s *suggester) askPublished(svc identity.Service) (out []question) {
	awaiting := s.awaitingRange(svc)
	answered := s.answeredPorts(proposal.Published, svc)
	edgesOn, spans := map[ports][]*Edge{}, map[ports]portRange{}
	for _, e := range filter(s.in[svc], func(e *Edge) bool { return s.isPublished(e) && !awaiting[e] }) {
		// A range is one question under its first port, unless there are answers about its other ports.
		p, d := portOf(e), s.dynamic[e]
		isRange := d.reason == portPerTransfer || d.reason == publishedRange || d.reason == answeredRange
		if isRange && !slices.ContainsFunc(answered, func(a ports) bool { return d.contains(a) && a.port != d.first }) {
			p.port = d.first
			spans[p] = d.portRange
		}
		edgesOn[p] = append(edgesOn[p], e)
	}
	for _, p := range slices.SortedFunc(maps.Keys(edgesOn), ports.compare) {
		out = append(out, s.publishedPort(svc, p, spans[p], edgesOn[p]))
	}
	return append(out, s.askUnvisited(svc, out)...)
}

// offerNetworks lets CIDRs answer a question about published ports. Such a choice exists only once it is given. Clients
// that nodes forward have lost their addresses, so it is not offered for them.
func (s *suggester) offerNetworks(svc identity.Service, q *question, on []ports) {
	q.networks = !s.forwarded[servicePort{svc, q.port}]
	id := proposal.ID(q.kind, svc, q.portID())
	c := choice{name: cmp.Or(s.Answers[id], s.recorded[id]), effect: "only the outside clients in these networks", replaces: true}
	for _, block := range proposal.Networks(c.name) {
		peer := blocks([]netip.Prefix{block})[0]
		peer.External = s.Format == Native && !block.IsSingleIP()
		c.needs = append(c.needs, need{
			peer:     End{Kind: identity.Network, Name: block.String()},
			explicit: &peer,
			ports:    on,
			reason:   wider(proposal.Published, "The port is open to this network."),
		})
	}
	if q.networks && len(c.needs) > 0 {
		q.choices = append(q.choices, c)
	}
}

// isPublished reports whether the client of an edge may be outside the cluster.
func (s *suggester) isPublished(e *Edge) bool {
	return s.canExpress(e) && (s.isFromOutside(e) || s.mayBeForwarded(e))
}

func (s *suggester) isFromOutside(e *Edge) bool {
	return e.Client.Kind == identity.World && !s.mayBeWorkload(e, policy.Ingress)
}

// publishedPort returns the question about a port or, if span is set, about the range that begins with it.
func (s *suggester) publishedPort(svc identity.Service, p ports, span portRange, edges []*Edge) question {
	clients := s.outsideClientsOf(edges)
	name := cmp.Or(span, spanOf([]ports{p})).String()
	q := question{
		kind: proposal.Published, port: p, span: span, dir: policy.Ingress, required: true, published: name, clients: clients.names(),
		text: fmt.Sprintf("Who may call %s of %s from outside? It was called by %s.", name, s.display(svc), strings.Join(clients.names(), ", ")),
		// A pod that calls a node port is evidence for the question, but keeps its own rule.
		edges: slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool { return e.Client.Kind == identity.Pod }),
	}
	public := wider("published", "The port is open to the outside.")
	outside := choice{name: "outside", effect: onlyOutside(s.words()), replaces: true}
	outside.needs = []need{{ports: []ports{p}, addrs: clients.addrs, reason: public}}
	nobody := choice{name: "nobody", effect: "no outside client, not even these", replaces: true}
	switch {
	case s.forwarded[servicePort{svc, p}]:
		// Whether a client keeps its address depends on the node of the pod, so a list of addresses cannot be offered.
		q.text += " Nodes forward its clients under their own address; to admit single addresses, set externalTrafficPolicy: Local."
		outside.needs = append(outside.needs, need{peer: anyNode, ports: []ports{p}, reason: public})
		// Only a pod's own node sees that it calls a node port, whichever node forwards the call.
		q.forwarded, q.unreported = s.forwardedServices(servicePort{svc, p}, edges), s.Unreported
		nobody.effect = "nobody through a node port or load balancer, not even these"
		q.choices = []choice{outside, nobody}
	case clients.more:
		q.choices = []choice{outside, nobody}
	default:
		q.choices = []choice{{name: "addresses", effect: "only these addresses"}, outside, nobody}
	}
	s.offerNetworks(svc, &q, []ports{p})
	if clients.arePublic() {
		q.assumed = outside.name
	}
	return q
}

// outsideClients are the clients of a published port.
type outsideClients struct {
	addrs  []netip.Addr // sorted
	more   bool         // further addresses were not recorded
	others []string     // nodes, named networks, and pods that used a node port
}

func (s *suggester) outsideClientsOf(edges []*Edge) (out outsideClients) {
	for _, e := range edges {
		if e.Client.Kind != identity.World {
			out.others = append(out.others, e.Client.String())
			continue
		}
		addrs := s.clientAddrs(e)
		out.addrs = ordered.Addrs(out.addrs, addrs)
		if e.Addrs.More && len(addrs) == len(e.Addrs.Items) {
			out.more = true
		}
	}
	return out
}

// clientAddrs returns the addresses of an edge's outside clients. One edge can stand for many of them. If policy has
// denied some, only those that it allows are evidence.
func (s *suggester) clientAddrs(e *Edge) []netip.Addr {
	addrs := addrsOf(e, policy.Ingress)
	server := s.view.StandIn(e.Server.Service)
	partlyDenied := !e.Client.Addr.IsValid() && e.Denied()+e.WouldDeny() > 0
	if !partlyDenied || e.Decision.Accepted {
		return addrs
	}
	if s.Active == nil || server == nil {
		return addrs
	}
	return slices.DeleteFunc(addrs, func(a netip.Addr) bool {
		c := policy.Connection{
			Client:   identity.Peer{Kind: identity.World, Addr: a},
			Server:   identity.Peer{Kind: identity.Pod, Workload: server},
			Protocol: e.Protocol,
			Port:     e.Port,
		}
		return s.Active.EvaluateSide(s.view, c, policy.Ingress).Verdict != policy.Allow
	})
}

// arePublic reports whether the clients show that the port is public. They do if they come from more public networks than
// a policy would list. They also do if there were too many clients to record, and all recorded ones have public addresses.
func (c outsideClients) arePublic() bool {
	networks := map[netip.Prefix]bool{}
	for _, a := range c.addrs {
		bits := 48
		if a.Is4() {
			bits = 24
		}
		if isPublic(a) {
			networks[netip.PrefixFrom(a, bits).Masked()] = true
		}
	}
	if len(networks) > maxListedAddresses {
		return true
	}
	allPublic := len(filter(c.addrs, isPublic)) == len(c.addrs)
	return c.more && allPublic
}

func (c outsideClients) names() []string {
	names := ordered.Union(c.others)
	for _, a := range c.addrs {
		names = append(names, a.String())
	}
	if c.more {
		return []string{fmt.Sprintf("more than %d addresses", len(c.addrs))}
	}
	if len(names) == 0 {
		return []string{"clients whose addresses were not recorded"}
	}
	return names
}
