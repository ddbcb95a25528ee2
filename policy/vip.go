package policy

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The client's namespace sees a Service's address before the node translates it to a backend. At the client's egress:
//
//   - Each backend is evaluated on its own address and port. The Service port is allowed if any backend is, and the
//     node drops connections to the others (see [Side.DeniedBackends]). Rules that match the Service's address only
//     because it is in a CIDR (byAddress; see [matchKind]) do not apply.
//   - Rules that identify the Service's address (byName), for example as a resolver, do apply. Such a Deny rule applies
//     if it precedes the rule that allows a backend, and such an Allow rule applies if no rule denies the backend.
//   - If the client is itself a backend and all other backends are denied, it needs an Allow rule like any other
//     client. Otherwise every isolated replica would need a node filter for each of its siblings.
//   - A port without ready backends is also allowed if its pods would be (see vip_empty.go). byAddress matches apply
//     to a port without any backend.
//
// [identity.View.Resolve] determines which connections are evaluated this way.

func (q *query) vipKey() identity.VIPKey {
	return identity.VIPKey{Addr: q.other.Addr, Protocol: q.protocol, Port: q.port}
}

// decidedByBackends reports whether the client's own node translates the destination to a backend.
func decidedByBackends(to identity.Destination) bool { return to.Path != identity.Direct && !to.Remote }

// weakestOwnMatch returns the weakest kind of match by which a rule for the destination address
// itself still applies, in addition to the rules for the backends.
func weakestOwnMatch(to identity.Destination) matchKind {
	if to.Path == identity.ViaNodePort || to.Path == identity.ViaHostPort {
		return byAddress
	}
	return byName
}

// evaluateVIP evaluates the egress to a Service port, node port or host port against its backends.
func (s side) evaluateVIP(q *query, to identity.Destination) SideDecision {
	results := s.backendResults(q, to)
	if len(results) == 0 {
		if !s.decide(q, byAddress).allow {
			if standIn, ok := s.emptyPortStandIn(q); ok {
				return s.explainStandIn(&standIn, to)
			}
		}
		return s.evaluate(q)
	}
	best, allowed := decidingBackend(results)
	if allowed == 0 {
		if standIn, ok := s.emptyPortStandIn(q); ok {
			return s.explainStandIn(&standIn, to)
		}
	}
	s.explain(&best.query, best.found)
	service := to.Service
	switch {
	case allowed == 0:
		s.Reason = fmt.Sprintf("service %s: a workload behind it is not allowed: %s%s", service, s.Reason, s.nameHint(q))
	case allowed < len(results):
		s.Reason = fmt.Sprintf("service %s, %d of %d backends allowed: %s", service, allowed, len(results), s.Reason)
	case best.service: // best.service is false if a rule allows the Service's address itself
		s.Reason = fmt.Sprintf("service %s, all workloads behind it are allowed: %s", service, s.Reason)
	}
	return s.SideDecision
}

// decidingBackend returns the result that explains the verdict of a Service port, and the number of allowed backends. It
// prefers the first allowed backend, and then the first one that a rule denies. results must not be empty.
func decidingBackend(results []backendResult) (best *backendResult, allowed int) {
	best = &results[0]
	for i := range results {
		x := &results[i]
		if x.allow {
			allowed++
		}
		moreExplicit := best.rule == nil && x.rule != nil
		if !best.allow && (x.allow || moreExplicit) {
			best = x
		}
	}
	return best, allowed
}

// backendResult is the query that decided the egress to one backend, with its result.
type backendResult struct {
	query
	found
}

// backendResults decides the egress to each of the [targets] of a Service port.
func (l *orderedRules) backendResults(q *query, to identity.Destination) []backendResult {
	list := targets(to)
	named := l.decide(q, weakestOwnMatch(to))
	out := make([]backendResult, len(list))
	for i, t := range list {
		out[i] = l.backendResult(q, named, t.peer(q.view), t.Port)
	}
	otherAllowed := slices.ContainsFunc(out, func(x backendResult) bool { return x.allow && x.builtIn != BuiltInSelf })
	anyDenied := slices.ContainsFunc(out, func(x backendResult) bool { return !x.allow })
	if otherAllowed || !anyDenied {
		return out
	}
	// Only the client itself is allowed, so it needs an Allow rule like any other client.
	asReplica := *q
	asReplica.subject = replicaOf(q.subject)
	for i, t := range list {
		if out[i].allow {
			out[i] = l.backendResult(&asReplica, named, t.peer(q.view), t.Port)
		}
	}
	return out
}

// replicaOf returns a workload that policies treat like w, but that has neither its ID nor its addresses.
func replicaOf(w *identity.Workload) *identity.Workload {
	replica := *w
	replica.ID = ""
	replica.Addrs = nil
	return &replica
}

// backendResult decides the egress to one backend. named is the result of the rules for the Service
// address itself; see [weakestOwnMatch].
func (l *orderedRules) backendResult(q *query, named found, backend identity.Peer, port uint16) backendResult {
	to := *q
	to.other = backend
	to.port = port
	to.service = true
	f := l.decide(&to, byAddress)
	allowedByPolicy := f.allow && f.builtIn != BuiltInSelf
	deniedByName := allowedByPolicy && named.rule != nil && !named.allow && l.precedes(named.rule, f.rule)
	deniedByDefault := !f.allow && f.rule == nil
	if deniedByName || (deniedByDefault && named.allow) {
		return backendResult{*q, named}
	}
	return backendResult{to, f}
}

// target is one address of a backend.
type target struct {
	identity.Backend
	addr netip.Addr // invalid if the backend's address is valid only on its own node
}

// targets lists the addresses to which a Service port may be translated.
func targets(to identity.Destination) []target {
	out := make([]target, 0, len(to.Backends))
	for _, b := range to.Backends {
		before := len(out)
		for _, a := range b.Workload.Addrs {
			if a.Is4() == to.Addr.Is4() {
				out = append(out, target{b, a})
			}
		}
		if len(out) == before && to.Path == identity.ViaHostPort {
			out = append(out, target{Backend: b})
		}
	}
	return out
}

// peer identifies the backend. A backend without its own network namespace is identified by its
// address.
func (t target) peer(v *identity.View) identity.Peer {
	if t.Workload.HostNetwork {
		return v.Peer(t.addr)
	}
	return identity.Peer{Kind: identity.Pod, Addr: t.addr, Workload: t.Workload}
}

// addrsInFamily returns a workload's addresses that have the same family as a.
func addrsInFamily(w *identity.Workload, a netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, x := range w.Addrs {
		if x.Is4() == a.Is4() {
			out = append(out, x)
		}
	}
	return out
}

// nameHint explains why a rule by DNS name for the called port does not apply. A public name often resolves to the
// cluster's own load balancer.
func (s side) nameHint(q *query) string {
	for _, r := range s.spaces {
		for _, p := range r.peers {
			if p.dnsName != "" && r.action == ActionAllow && r.matchPorts(q) {
				return fmt.Sprintf("; a dnsName, such as %s in %s, never allows the address of a Service", p.dnsName, r.name)
			}
		}
	}
	return ""
}
