package team

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// namespace is the union of the graphs of one namespace, and its policies.
type namespace struct {
	name string
	now  time.Time
	gaps []string // why connections may be missing

	unreported bool      // calls of some pods may be missing, in any namespace
	asOf       time.Time // when the daemons last checked the graphs; zero if that is unknown

	index     *identity.Index
	view      *identity.View // has the namespace's services and their peers
	services  map[identity.Service]*servicegraph.Service
	observers map[string]bool // nodes that report connections
	published map[flow.Key]*servicegraph.Edge
	edges     []flow.Edge // sorted
	unseen    []declared.Dependency
	lookedUp  map[string][]string // by namespace/name of the service
	alerts    []alert.Alert

	policies []policy.Policy
	states   map[policy.Key]policyState
	state    *state.State // with the policies of the namespace and the published modes
}

// newNamespace merges graphs, which are ordered by age. Where they overlap, the newest one counts.
func newNamespace(name string, graphs []*servicegraph.Graph, now time.Time) *namespace {
	n := &namespace{
		name:      name,
		now:       now,
		services:  map[identity.Service]*servicegraph.Service{},
		observers: map[string]bool{},
		published: map[flow.Key]*servicegraph.Edge{},
		lookedUp:  map[string][]string{},
		states:    map[policy.Key]policyState{},
	}
	for _, g := range graphs {
		n.lookedUp[name+"/"+g.Service] = g.LookedUp
		for i := range g.Edges {
			n.published[g.Edges[i].Observed.Key] = &g.Edges[i]
		}
		for _, s := range g.Services {
			n.addService(s)
		}
		for _, a := range g.Alerts {
			same := func(o alert.Alert) bool { return o.ID == a.ID && o.Kind == a.Kind && o.First.Equal(a.First) }
			n.alerts = append(slices.DeleteFunc(n.alerts, same), a)
		}
		if g.Omitted > 0 {
			omitted := count.Of(g.Omitted, "call", "calls")
			n.gaps = append(n.gaps, fmt.Sprintf("%s/%s has too many peers, so its ServiceGraph lacks %s", name, g.Service, omitted))
		}
	}
	for _, key := range n.keys() {
		if e := n.published[key]; e.Declared != "" {
			n.unseen = append(n.unseen, declared.Dependency{Key: key, Reason: e.Declared})
		} else {
			n.edges = append(n.edges, e.Observed.Edge)
		}
	}
	n.index = n.newIndex(graphs)
	n.view = n.index.View()
	return n
}

// addService replaces the description of a service. It keeps the workloads and Services that only an older graph has.
func (n *namespace) addService(s servicegraph.Service) {
	old := n.services[s.ID()]
	n.services[s.ID()] = &s
	if old == nil {
		return
	}
	for _, w := range old.Workloads {
		sameLabels := func(o servicegraph.Workload) bool { return maps.Equal(o.Labels, w.Labels) }
		sameName := func(o servicegraph.Workload) bool { return o.Name == w.Name }
		if slices.ContainsFunc(s.Workloads, sameLabels) && !slices.ContainsFunc(s.Workloads, sameName) {
			s.Workloads = append(s.Workloads, w)
		}
	}
	if s.Profile != nil && old.Profile != nil && s.Namespace != n.name {
		s.Profile.Fronts = slices.Concat(old.Profile.Fronts, s.Profile.Fronts)
	}
}

func (n *namespace) newIndex(graphs []*servicegraph.Graph) *identity.Index {
	index := identity.NewIndex("")
	fronts := map[string]identity.KubeService{}
	nodes := map[string]identity.NodeInfo{}
	networks := map[string][]netip.Prefix{}
	for _, g := range graphs {
		for _, ks := range g.Fronts {
			fronts[ks.Namespace+"/"+ks.Name] = ks
		}
		for _, node := range g.Nodes {
			nodes[node.Name] = node.NodeInfo
		}
		for _, network := range g.Networks {
			networks[network.Name] = network.Prefixes
		}
		index.SetResolvers(g.Settings.ConfiguredResolvers())
		index.SetPodBlocks(g.Settings.PodBlocks)
		index.SetBuiltIns(!g.Settings.NoNode, !g.Settings.NoDNS)
	}
	index.SetNodes(nodes)
	index.SetNetworks(networks)
	index.SetNode([]netip.Addr{anyNode})
	var services []identity.KubeService
	for _, name := range slices.Sorted(maps.Keys(fronts)) {
		services = append(services, fronts[name])
	}
	index.SetServices(services)
	for _, id := range resolve.SortedServices(n.services) {
		n.addWorkloads(index, n.services[id])
	}
	return index
}

// anyNode is a placeholder for the address of "this node", which a view built from graphs does not have. When an edge with
// the peer "node" is evaluated, the node of the edge's other end takes its place.
var anyNode = netip.MustParseAddr("127.0.0.1")

func (n *namespace) addWorkloads(index *identity.Index, s *servicegraph.Service) {
	if s.Labels != nil {
		index.Hear(identity.Remembered{
			Namespace: s.Namespace, Name: s.Name, ServiceAccount: s.ServiceAccount, Labels: s.Labels, Resolvers: s.Resolvers, Last: n.now,
		})
	}
	for _, w := range s.Workloads {
		n.observers[w.Node] = !w.Unobserved
		index.Upsert(identity.Workload{
			ID: s.Namespace + "/" + w.Name, Namespace: s.Namespace, Name: w.Name, Service: s.ID(), Node: w.Node, Labels: w.Labels,
			NamespaceLabels: s.NamespaceLabels, Addrs: w.Addrs, Ports: w.Ports, HostNetwork: w.HostNetwork, Operated: w.Operated,
			ServiceAccount: w.ServiceAccount, Resolvers: w.Resolvers, Unready: w.Unready, Since: w.Since, Source: identity.SourceKube,
			ProbePorts: w.ProbePorts, HostAliases: w.HostAliases,
		})
	}
}
