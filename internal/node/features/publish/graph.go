package publish

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
)

const (
	// maxBytes limits the JSON of a graph to half of etcd's limit. It is enough for about 400 peers.
	maxBytes = 768 << 10
	// maxFailedEdges limits the edges without a successful connection, such as those of a port scan.
	maxFailedEdges = 64
	// maxLabelSets limits the differently labeled workloads that represent a service.
	maxLabelSets = 32
	maxAlerts    = 16
	// maxLookups keeps the names of a DNS tunnel from displacing the edges.
	maxLookups = 1024
)

// graphOf returns the graph of a service without a time, and its digest. If it is too large, the least important edges
// are omitted.
func (s *snapshot) graphOf(svc identity.Service) (*servicegraph.Graph, digest) {
	edges := s.edges[svc]
	slices.SortStableFunc(edges, func(a, b *edge) int {
		if a.failed() && b.failed() {
			return b.Last.Compare(a.Last)
		}
		return cmp.Compare(a.rank(), b.rank())
	})
	// The edges that have not failed sort first, and all of them are needed. Only they count as omitted.
	needed := len(edges)
	if i := slices.IndexFunc(edges, (*edge).failed); i >= 0 {
		needed = i
	}
	n := min(len(edges), needed+maxFailedEdges)
	for {
		g := s.assemble(svc, edges[:n])
		g.Omitted = max(needed-n, 0)
		content := digestOf(g)
		if content.size <= maxBytes || n == 0 {
			return g, content
		}
		n = int(0.95 * float64(n) * maxBytes / float64(content.size)) // shrink in proportion, with a margin
	}
}

// failed reports whether an observed edge has never passed and has no review decision. No policy change can break it.
func (e *edge) failed() bool { return e.declared == "" && e.Passed() == 0 && e.Decision.At.IsZero() }

// rank orders edges by importance.
func (e *edge) rank() int {
	switch {
	case e.Allowed():
		return 0
	case !e.failed():
		return 1
	}
	return 2
}

// parts collects the objects that the edges of a graph refer to.
type parts struct {
	*snapshot
	services  map[identity.Service][]*identity.Workload // with the workloads that edges name
	called    map[string]bool                           // Kubernetes Services
	nodes     map[string]bool
	addresses []netip.Addr
}

func settingsOf(v *identity.View) servicegraph.Settings {
	out := servicegraph.Settings{Resolvers: v.KnownResolvers(), PodBlocks: v.PodBlocks, NoNode: v.NoNode, NoDNS: v.NoDNS}
	for _, a := range out.Resolvers {
		if !slices.Contains(v.Resolvers, a) {
			out.UnconfiguredResolvers = append(out.UnconfiguredResolvers, a)
		}
	}
	return out
}

func (s *snapshot) assemble(svc identity.Service, edges []*edge) *servicegraph.Graph {
	v := s.View
	g := &servicegraph.Graph{Service: svc.Name, Mode: s.modes.Of(svc), Heartbeat: s.heartbeat, Settings: settingsOf(v)}
	p := parts{
		snapshot: s,
		services: map[identity.Service][]*identity.Workload{svc: nil},
		called:   map[string]bool{},
		nodes:    map[string]bool{},
	}
	p.addTracks(svc)
	g.Edges = slices.Grow(g.Edges, len(edges))
	for _, e := range edges {
		published, peers := s.publishedEdge(e, svc.Namespace)
		g.Edges = append(g.Edges, published)
		g.Denied += e.Denied()
		p.addEnds(e, peers)
		if e.declared == "" {
			g.EdgeCount++
		}
	}
	slices.SortStableFunc(g.Edges, func(a, b servicegraph.Edge) int { return a.Observed.Compare(b.Observed.Key) })
	p.fill(g, svc.Namespace)
	names := s.lookedUp[svc.String()]
	g.LookedUp = names[:min(len(names), maxLookups)]
	alerts := s.alerts[svc.String()]
	for _, a := range alerts[max(0, len(alerts)-maxAlerts):] {
		if visible, ok := a.SeenFrom(svc.Namespace); ok {
			g.Alerts = append(g.Alerts, visible)
		}
	}
	return g
}

// addTracks adds the other release tracks of a service. An idle one needs a policy, and may have no object yet.
func (p *parts) addTracks(svc identity.Service) {
	track := p.profiles[svc].Track
	if len(track) == 0 {
		return
	}
	for _, w := range p.View.In(svc.Namespace) {
		if maps.Equal(p.profiles[w.Service].Track, track) {
			p.services[w.Service] = nil
		}
	}
}

func (p *parts) addEnds(e *edge, peers []identity.Peer) {
	for _, svc := range e.services {
		if _, added := p.services[svc]; !added {
			p.services[svc] = nil
		}
	}
	if e.Client.Kind == identity.Network && e.Client.Name == identity.APIServerName { // its rule admits the agents too
		for _, agent := range directory.APIServerAgents(p.View) {
			if _, added := p.services[agent.Service]; !added {
				p.services[agent.Service] = []*identity.Workload{agent}
			}
		}
	}
	for _, vip := range e.VIPs.Items {
		p.called[vip.What.Name] = true
	}
	for _, peer := range peers {
		switch w := peer.Workload; {
		case w != nil:
			p.services[w.Service] = append(p.services[w.Service], w)
			if e.Client.Kind == identity.Node || e.Server.Kind == identity.Node {
				p.nodes[w.Node] = true
			}
		case peer.Kind == identity.VIP:
			p.called[peer.Network] = true
		case peer.Kind != identity.Node: // a Node peer is the node of the other end, which the first case adds
			p.called["default/kubernetes"] = true
			p.nodes[p.View.NodeAt(peer.Addr)] = true
			p.addresses = append(p.addresses, peer.Addr)
		}
	}
}

func (p *parts) fill(g *servicegraph.Graph, namespace string) {
	g.Services = slices.Grow(g.Services, len(p.services))
	for _, svc := range resolve.SortedServices(p.services) {
		g.Services = append(g.Services, p.service(svc, namespace))
		for _, ks := range p.fronts[svc] {
			p.called[ks.Namespace+"/"+ks.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.called)) {
		if ks := p.named[name]; ks != nil {
			g.Fronts = append(g.Fronts, *ks)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
		if info, known := p.View.Nodes[name]; known {
			g.Nodes = append(g.Nodes, servicegraph.Node{Name: name, NodeInfo: info})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.View.Networks)) {
		prefixes := p.View.Networks[name]
		if slices.ContainsFunc(prefixes, func(x netip.Prefix) bool { return slices.ContainsFunc(p.addresses, x.Contains) }) {
			g.Networks = append(g.Networks, servicegraph.Network{Name: name, Prefixes: prefixes})
		}
	}
}

// service describes a service to a namespace.
func (p *parts) service(svc identity.Service, namespace string) servicegraph.Service {
	out := servicegraph.Service{Namespace: svc.Namespace, Name: svc.Name, Mode: p.modes.Of(svc), Replicas: len(p.members[svc])}
	if r := p.View.Remembered(svc); r != nil {
		out.Labels = r.Labels
		out.ServiceAccount = r.ServiceAccount
	}
	if list := p.View.In(svc.Namespace); len(list) > 0 {
		out.NamespaceLabels = list[0].NamespaceLabels
	}
	if profile, known := p.profiles[svc]; known {
		if svc.Namespace != namespace {
			profile.CalledByMost = nil
			profile.CallsMost = false
			profile.Fronts = slices.DeleteFunc(slices.Clone(profile.Fronts), func(f flow.FrontTracks) bool { return !p.called[f.Service] })
		}
		out.Profile = &profile
	}
	if svc.Namespace == namespace {
		out.Modes = &servicegraph.Modes{Min: p.minModes.Of(svc), Max: p.modes.Max(svc), Source: p.minModes.Origin(svc).Source}
		out.Listening = p.Services[svc].Listening
		out.Resolvers = p.resolversOf(p.View.StandIn(svc))
	}
	out.Workloads = p.representatives(svc, namespace)
	return out
}

// representatives describes the workloads of a service that edges name, and one of each other kind of its workloads.
func (p *parts) representatives(svc identity.Service, namespace string) (out []servicegraph.Workload) {
	named := p.services[svc]
	for i, w := range slices.Concat(named, p.members[svc]) {
		isStandIn := p.View.Workload(w.ID) == nil
		if isStandIn || len(out) >= maxLabelSets {
			continue
		}
		next := p.workload(w)
		if svc.Namespace == namespace {
			next.Resolvers = p.resolversOf(w)
			next.HostAliases = w.HostAliases
		}
		isNamed := i < len(named)
		represents := func(o servicegraph.Workload) bool { return o.Name == w.Name || (!isNamed && equivalent(&o, &next)) }
		if !slices.ContainsFunc(out, represents) {
			out = append(out, next)
		}
	}
	return out
}

func (p *parts) workload(w *identity.Workload) servicegraph.Workload {
	return servicegraph.Workload{
		Name:           w.Name,
		Node:           w.Node,
		Labels:         w.Labels,
		Addrs:          w.Addrs,
		Ports:          w.Ports,
		ProbePorts:     w.ProbePorts,
		Since:          w.Since,
		HostNetwork:    w.HostNetwork,
		Operated:       w.Operated,
		Unready:        w.Unready,
		Unobserved:     !p.View.IsHere(w) && !p.observers[w.Node],
		ServiceAccount: w.ServiceAccount,
	}
}

// equivalent reports whether one workload of a service can represent another.
func equivalent(a, b *servicegraph.Workload) bool {
	if a.Unobserved != b.Unobserved || a.Unready != b.Unready || a.ServiceAccount != b.ServiceAccount {
		return false
	}
	return slices.Equal(a.Resolvers, b.Resolvers) && maps.Equal(a.Labels, b.Labels)
}

// resolversOf returns the resolvers with which the daemons evaluate a workload. The result is never nil, because
// readers take nil to mean that the resolvers are unknown.
func (p *parts) resolversOf(w *identity.Workload) []netip.Addr {
	return append([]netip.Addr{}, p.View.ResolversOf(w)...)
}
