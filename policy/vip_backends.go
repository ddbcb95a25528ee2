package policy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// BackendDecision is the decision for the connections to a Service that reach one of its backends.
type BackendDecision struct {
	Server identity.Peer
	Port   uint16
	Decision
}

// EvaluateBackends decides a connection for each backend that it may reach. on returns the view of a backend's node; if
// it is nil, v is used. The result is empty unless the server is a Service port, node port or host port with backends.
func (s *Set) EvaluateBackends(v *identity.View, c Connection, on func(node string) *identity.View) []BackendDecision {
	return s.evaluateBackends(v, c, on, true)
}

// evaluateBackends implements EvaluateBackends. Unless explainEgress is set, each egress side has
// only its verdict.
func (s *Set) evaluateBackends(
	v *identity.View, c Connection, on func(node string) *identity.View, explainEgress bool,
) []BackendDecision {
	c.Client = complete(c.Client)
	c.Server = complete(c.Server)
	dest := c.Destination(v)
	if dest.Path == identity.Direct {
		return nil
	}
	q := egressQuery(v, c)
	q.other = dest.Peer
	client, open := s.newSide(q, c.Client)
	var results []backendResult
	switch {
	case open: // newSide has already decided
	case dest.Remote: // egress is evaluated against the remote node, regardless of the backend
		client.SideDecision = client.evaluate(q)
	default:
		results = client.backendResults(q, dest)
	}
	sameForAll := open || dest.Remote
	list := targets(dest)
	out := make([]BackendDecision, len(list))
	for i, t := range list {
		egress := client
		backendView := v
		switch {
		case sameForAll: // client already holds the decision
		case explainEgress:
			egress.explain(&results[i].query, results[i].found)
		case results[i].allow:
			egress.Verdict = Allow
		}
		if on != nil {
			backendView = on(t.Workload.Node)
		}
		to := t.connection(backendView, c, dest)
		ingress := s.ingressOf(backendView, to, true)
		decision := Decision{Verdict: min(egress.Verdict, ingress.Verdict), Egress: egress.SideDecision, Ingress: ingress}
		out[i] = BackendDecision{Server: to.Server, Port: t.Port, Decision: decision}
	}
	return out
}

// connection returns c as the backend's node sees it.
func (t target) connection(backendView *identity.View, c Connection, to identity.Destination) Connection {
	c.Port = t.Port
	c.Server = backendView.Peer(t.addr)
	if t.Known() {
		c.Server = identity.Peer{Kind: identity.Pod, Addr: t.addr, Workload: t.Workload}
	}
	if source := t.source(backendView, c.Client, to); source.IsValid() || c.Client.Workload == nil {
		c.Client = backendView.Peer(source)
	}
	return c
}

// source returns the source address that the backend sees, or the zero address if it sees the client workload.
// A node that forwards a node port uses its tunnel address, if it has one. A network with tunnels also masquerades
// traffic from pods to the host address of another node.
func (t target) source(v *identity.View, client identity.Peer, to identity.Destination) netip.Addr {
	firstInFamily := func(addrs []netip.Addr) netip.Addr {
		if i := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.Is4() == to.Addr.Is4() }); i >= 0 {
			return addrs[i]
		}
		return netip.Addr{}
	}
	switch {
	case to.Masquerades && t.Workload.Node != "" && t.Workload.Node != to.Node:
		if t.Workload.HostNetwork { // reached without the tunnel
			return to.Addr
		}
		return cmp.Or(firstInFamily(v.Nodes[to.Node].Tunnel), to.Addr)
	case client.Workload == nil:
		return client.Addr
	}
	clientNode := v.Nodes[client.Workload.Node]
	if !to.Remote || !firstInFamily(clientNode.Tunnel).IsValid() {
		return netip.Addr{}
	}
	toHostAddr := !slices.Contains(v.Nodes[to.Node].Overlay, to.Addr)
	if toHostAddr {
		return firstInFamily(clientNode.Addrs)
	}
	return netip.Addr{}
}

// BehindService decides the ingress of a connection to a Service address, using the view of each
// backend's node. The connection is allowed if any backend that the client may call accepts it.
// known is false if no backend can receive the connection.
func (s *Set) BehindService(v *identity.View, c Connection, on func(node string) *identity.View) (out SideDecision, known bool) {
	backends := s.evaluateBackends(v, c, on, false)
	callable := slices.ContainsFunc(backends, func(b BackendDecision) bool { return b.Egress.Verdict == Allow })
	if !callable && v.EmptyPort(egressQuery(v, c).vipKey()) != nil {
		return out, false
	}
	accepting := 0 // backends whose ingress allows the connection
	reachable := 0 // backends for which both egress and ingress allow it
	for _, b := range backends {
		in := b.Ingress
		if in.Verdict == Allow {
			accepting++
		}
		if b.Verdict == Allow {
			reachable++
		}
		if callable && b.Egress.Verdict != Allow {
			continue // the client's egress keeps the connection from reaching this backend
		}
		// Report an allowing backend if there is one, and prefer one that a policy isolates.
		moreSpecific := in.Verdict == Allow && in.Isolated && !out.Isolated
		if !known || in.Verdict > out.Verdict || moreSpecific {
			out = in
			known = true
		}
	}
	if !known {
		return out, false
	}
	out.Backends = len(backends)
	out.AllowedBackends = reachable
	service := c.Destination(v).Service
	if out.Verdict == Allow && accepting < len(backends) {
		service += fmt.Sprintf(", %d of %d backends allowed", accepting, len(backends))
	}
	out.Reason = fmt.Sprintf("behind service %s: %s", service, out.Reason)
	return out, true
}

// EvaluateTranslated decides the egress of a connection to a Service address that the node has
// already translated to backend. The Service need not select that backend any more.
func (s *Set) EvaluateTranslated(v *identity.View, c Connection, backend netip.AddrPort) SideDecision {
	c.Client = complete(c.Client)
	c.Server = complete(c.Server)
	q := egressQuery(v, c)
	client, open := s.newSide(q, c.Client)
	if !open {
		named := client.decide(q, weakestOwnMatch(c.Destination(v)))
		x := client.backendResult(q, named, v.Peer(backend.Addr()), backend.Port())
		client.explain(&x.query, x.found)
	}
	return client.SideDecision
}

// EgressAdmitting returns the egress side of [Set.Entries], with the given Service ports allowed
// regardless of policy. It keeps open connections alive when their backend is still allowed but
// their Service is not.
func (s *Set) EgressAdmitting(v *identity.View, w *identity.Workload, keys []identity.VIPKey) Side {
	l := s.orderedRules(w, Egress)
	return compileSide(v, w, &l, keys...).Side
}

// DeniedBackend is a denied backend of a Service port that the workload is otherwise allowed to
// call.
type DeniedBackend struct {
	Service identity.VIPKey
	Backend netip.AddrPort
}

// replaceDenied returns the items of fresh, and those of list whose Service address is not in addrs, which must be
// sorted. The result may share its memory with fresh.
func replaceDenied(list []DeniedBackend, addrs []netip.Addr, fresh []DeniedBackend) []DeniedBackend {
	for _, d := range list {
		if _, replaced := slices.BinarySearchFunc(addrs, d.Service.Addr, netip.Addr.Compare); !replaced {
			fresh = append(fresh, d)
		}
	}
	return sortDenied(fresh)
}

func sortDenied(list []DeniedBackend) []DeniedBackend {
	slices.SortFunc(list, func(a, b DeniedBackend) int {
		return cmp.Or(
			a.Service.Addr.Compare(b.Service.Addr),
			cmp.Compare(a.Service.Protocol, b.Service.Protocol),
			cmp.Compare(a.Service.Port, b.Service.Port),
			a.Backend.Compare(b.Backend),
		)
	})
	return slices.Compact(list)
}
