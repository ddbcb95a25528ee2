package flow

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// identityDelay is the maximum time between the first packets of a workload on another node and the
// arrival of its identity.
const identityDelay = 30 * time.Second

// Naming updates the ends of recorded edges with information that arrived later: the owner of an
// address, the backends of a Service, and the current names of services.
type Naming struct {
	View *identity.View
	// History must be set if the result replaces the stored edge. Such a replacement cannot be undone, so setting History
	// makes renaming cautious: an address is renamed only to the workload that had it at the time, and if the edge was
	// never allowed, only if that is certain.
	// If History is nil, an address may also be renamed to a node or the API server.
	History *identity.Index
	Heirs   func() Heirs // if nil, the service names of earlier versions are kept
}

// Of returns the edges that replace e, or nil if e needs no renaming. It is idempotent: it returns
// nil for its own results.
func (n Naming) Of(e *Edge) []Edge {
	if e.Labelled && n.Heirs != nil {
		return n.All(e.Rename(n.Heirs()))
	}
	if n.History != nil && e.Count() == 0 {
		return n.ofDenied(e)
	}
	to := *e
	to.Client = n.end(e.Client, e)
	to.Server = n.end(e.Server, e)
	var out []Edge
	for _, t := range n.backends(e) {
		toBackend := to
		toBackend.Server = t.server
		toBackend.Port = t.port
		out = append(out, toBackend)
	}
	if out == nil && to.Key != e.Key {
		return []Edge{to}
	}
	return out
}

// ofDenied is Of for a stored edge that was never allowed. A decision about an address must not pass to a service.
func (n Naming) ofDenied(e *Edge) []Edge {
	if !e.Decision.At.IsZero() || e.Denied()+e.WouldDeny() == 0 {
		return nil
	}
	client, server := n.certainEnd(e.Client, e), n.certainEnd(e.Server, e)
	if client == e.Client && server == e.Server {
		return nil
	}
	to := *e
	to.Client, to.Server = client, server
	return []Edge{to}
}

// certainEnd replaces an address by the workload that had started before an edge was first used, and was the only owner
// of the address until its last use.
func (n Naming) certainEnd(end End, e *Edge) End {
	if end.Kind != identity.World || !end.Addr.IsValid() {
		return end
	}
	first := n.History.NameWithin(end.Addr, e.First, e.First.Add(identityDelay))
	isSame := func(p identity.Peer) bool {
		return p.Workload != nil && p.Workload.Namespace == first.Workload.Namespace && p.Workload.Name == first.Workload.Name
	}
	if first.Workload == nil || !isSame(n.History.NameWithin(end.Addr, e.Last, e.Last.Add(identityDelay))) {
		return end
	}

	// The first report may be that of another node, which lacks the start time. Kubernetes then reports it later.
	for _, p := range []identity.Peer{first, n.History.Name(end.Addr, e.First.Add(identityDelay))} {
		if isSame(p) && !p.Workload.Since.IsZero() && !p.Workload.Since.After(e.First) {
			return EndOf(p)
		}
	}
	return end
}

// All applies Of to each edge. It copies the list only if an edge changes.
func (n Naming) All(edges []Edge) []Edge {
	var out []Edge
	next := 0 // the first edge that is not in out yet
	for i := range edges {
		if to := n.Of(&edges[i]); to != nil {
			out = append(out, edges[next:i]...)
			out = append(out, to...)
			next = i + 1
		}
	}
	if next == 0 {
		return edges
	}
	return append(out, edges[next:]...)
}

// end returns the identity of an end of e that was recorded only as an address. It returns other
// ends unchanged.
func (n Naming) end(end End, e *Edge) End {
	if end.Kind != identity.World || !end.Addr.IsValid() {
		return end
	}
	if p := n.Owner(end.Addr, e); p.Kind == identity.Pod {
		return EndOf(p)
	}
	if n.History != nil {
		return end
	}
	return hostAt(n.View, end.Addr)
}

// Owner returns the workload that had an address while an edge was in use, or the zero value. A later owner does not
// inherit the edge.
func (n Naming) Owner(a netip.Addr, e *Edge) identity.Peer {
	if n.History != nil {
		latest := e.First.Add(identityDelay)
		if p := n.History.NameWithin(a, e.First, latest); p.Kind == identity.Pod && p.Workload.Since.Before(latest) {
			return p
		}
	} else if p := n.View.Peer(a); p.Kind == identity.Pod && mayHaveUsed(p.Workload, e) {
		return p
	}
	return identity.Peer{}
}

// mayHaveUsed reports whether a workload may have been running before the last use of an edge.
func mayHaveUsed(w *identity.Workload, e *Edge) bool {
	return w.Adopted || e.Last.IsZero() || w.Since.Before(e.Last.Add(identityDelay))
}

// hostAt returns the end for an address that belongs to no workload: a node, the API server or an
// outside host.
func hostAt(v *identity.View, a netip.Addr) End {
	if node := v.NodeAt(a); node != "" && a.IsGlobalUnicast() {
		return End{Kind: identity.Network, Name: "node:" + node}
	}
	if slices.ContainsFunc(v.APIServer(), func(e identity.Endpoint) bool { return e.Addr == a }) {
		return apiServer
	}
	return End{Addr: a}
}

// backends returns the current backends of a Service that had no known workload when it was called.
func (n Naming) backends(e *Edge) (out []target) {
	if e.Server.Kind != identity.VIP {
		return nil
	}
	for _, vip := range e.VIPs.Items {
		for _, b := range n.View.Backends(vip.What.Key) {
			t := target{n.backendEnd(b), e.Protocol, b.Port}
			if n.History != nil && (t.server.Kind != identity.Pod || usesHostNetwork(n.View, t.server.Service)) {
				return nil
			}
			if !slices.Contains(out, t) {
				out = append(out, t)
			}
		}
	}
	return out
}

func (n Naming) backendEnd(b identity.Backend) End {
	if b.Known() {
		return EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload})
	}
	addr := b.Workload.Addrs[0] // an endpoint of a Service without selector
	if p := n.View.Peer(addr); p.Kind == identity.Pod {
		return EndOf(p)
	}
	return hostAt(n.View, addr)
}
