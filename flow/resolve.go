package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Resolve updates the ends of edges with current information: an address may now belong to a workload or node, a
// Service may have backends, and another replica may have looked up the name of an outside host. The result may contain
// a key more than once, and shares its slices with edges.
func Resolve(edges []Edge, v *identity.View) []Edge {
	names := hostNames(edges)
	out := make([]Edge, 0, len(edges))
	for _, e := range edges {
		e.Client, e.Server = currentEnd(v, e.Client), currentEnd(v, e.Server)
		if named := names[e.Key]; named != nil {
			e.Server, e.Names, e.Addrs = named.Server, named.Names, named.Addrs
		}
		targets := currentTargets(v, &e)
		if len(targets) == 0 {
			targets = []target{{e.Server, e.Protocol, e.Port}}
		}
		for _, t := range targets {
			if e.Server, e.Port = t.server, t.port; isAPIServer(v, t) {
				e.Server = apiServer
			} else if t.server.Kind == identity.Pod && usesHostNetwork(v, t.server.Service) {
				e.Server = anyNode
			}
			out = append(out, e)
		}
	}
	return out
}

// hostNames indexes the allowed edges to named hosts by the keys that they would have without the name.
func hostNames(edges []Edge) map[Key]*Edge {
	out := map[Key]*Edge{}
	for i := range edges {
		e := &edges[i]
		if e.Server.Kind != identity.World || e.Server.Name == "" || !e.Allowed() {
			continue
		}
		for _, a := range e.Addrs.Items {
			k := e.Key
			if k.Server = (End{Addr: a.What}); out[k] == nil || e.Server.Name < out[k].Server.Name {
				out[k] = e
			}
		}
	}
	return out
}

func currentEnd(v *identity.View, end End) End {
	if end.Kind != identity.World || !end.Addr.IsValid() {
		return end
	}
	if p := v.Peer(end.Addr); p.Kind == identity.Pod {
		return EndOf(p)
	}
	if node := v.NodeAt(end.Addr); node != "" && end.Addr.IsGlobalUnicast() {
		return End{Kind: identity.Network, Name: "node:" + node}
	}
	if slices.ContainsFunc(v.APIServer(), func(e identity.Endpoint) bool { return e.Addr == end.Addr }) {
		return apiServer
	}
	return end
}

// usesHostNetwork reports whether a service runs only in its nodes' network, where no pod selector matches it.
func usesHostNetwork(v *identity.View, s identity.Service) bool {
	return v.Remembered(s) == nil && slices.ContainsFunc(v.In(s.Namespace), func(w *identity.Workload) bool { return w.HostNetwork && w.Service == s })
}

// isAPIServer reports whether a port of a node is the API server's.
func isAPIServer(v *identity.View, t target) bool {
	_, isNode := t.server.NodeName()
	return isNode && slices.ContainsFunc(v.APIServer(), func(e identity.Endpoint) bool {
		return e.Protocol == t.protocol && e.Port == t.port && currentEnd(v, End{Addr: e.Addr}) == t.server
	})
}

// currentTargets returns the backends of a Service that had no known workload when it was called.
func currentTargets(v *identity.View, e *Edge) (out []target) {
	if e.Server.Kind != identity.VIP {
		return nil
	}
	for _, it := range e.VIPs.Items {
		for _, b := range v.Backends(it.What.Key) {
			t := target{EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload}), e.Protocol, b.Port}
			if !b.Known() { // an endpoint of a Service without selector
				t.server = currentEnd(v, End{Addr: b.Workload.Addrs[0]})
			}
			if !slices.Contains(out, t) {
				out = append(out, t)
			}
		}
	}
	return out
}

// Fragile reports whether a rule for the edge names an outside address that may move: that of a client, such as a load
// balancer, or that of a server for which no DNS lookup was seen.
func (e *Edge) Fragile() bool {
	if e.Client.Kind == identity.World {
		return e.Client.Addr.IsGlobalUnicast() && !isPublic(e.Client.Addr)
	}
	a := e.Server.Addr
	return e.Server.Kind == identity.World && a.IsGlobalUnicast() && !metadata[a] && len(e.Names.Items) == 0 && e.Port != 53
}
