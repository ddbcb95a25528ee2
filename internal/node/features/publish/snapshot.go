package publish

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// snapshot is the state of the cluster in one round, indexed by service.
type snapshot struct {
	*observe.Evidence
	heartbeat string
	modes     *desired.Modes
	observers map[string]bool // nodes that report connections
	minModes  *desired.Modes  // without the policies that namespaces own
	present   worlds
	permanent *worlds // without the rules that expire; nil if there are none

	edges    map[identity.Service][]*edge
	alerts   map[string][]*alert.Alert // by namespace/name of the service
	lookedUp map[string][]string       // likewise
	members  map[identity.Service][]*identity.Workload
	fronts   map[identity.Service][]*identity.KubeService
	named    map[string]*identity.KubeService
	profiles map[identity.Service]flow.Profile

	nodePorts map[nodePort][]identity.Service // the services behind each
	routed    map[flow.Key][]*routes.Object   // the routes that declare each call
}

// worlds evaluate edges with all policies, and without those that namespaces own.
type worlds struct{ active, imposed simulate.World }

func newWorlds(s *desired.Snapshot, namespaced []policy.Key) *worlds {
	return &worlds{s.BriefWorld(), s.WithoutQuarantines().WithSet(s.Policies.Set.Without(namespaced...)).BriefWorld()}
}

type nodePort struct {
	protocol identity.Protocol
	port     uint16
}

// edge is a learned edge or a declared dependency.
type edge struct {
	*flow.Edge
	declared string
	services []identity.Service // at its ends, also those behind an address
}

func (p *Publisher) newSnapshot(ev *observe.Evidence) *snapshot {
	state := p.Desired.Snapshot()
	var namespaced []policy.Key
	for ref, stored := range state.Policies.ByRef {
		if stored.From == store.SourceKubernetes && ref.Namespace != "" && !ref.Shadow {
			namespaced = append(namespaced, ref.Key)
		}
	}
	s := &snapshot{
		Evidence:  ev,
		modes:     state.Modes,
		observers: p.Cluster.Observers(),
		profiles:  flow.Profiles(ev.Edges, ev.View, p.Config.LabelOrder),
		heartbeat: p.heartbeatName(),
		present:   *newWorlds(state.At(ev.View), namespaced),
		edges:     map[identity.Service][]*edge{},
		alerts:    map[string][]*alert.Alert{},
		lookedUp:  p.lookedUp,
		members:   map[identity.Service][]*identity.Workload{},
		fronts:    map[identity.Service][]*identity.KubeService{},
		named:     map[string]*identity.KubeService{},
		nodePorts: map[nodePort][]identity.Service{},
	}
	s.minModes = state.Modes.UnderSet(s.present.imposed.Set)
	if permanent := state.Permanent(); permanent != state {
		s.permanent = newWorlds(permanent.At(ev.View), namespaced)
	}
	s.indexWorkloads()
	s.indexEdges()
	s.indexRoutes()
	s.indexAlerts(p.Pipeline.List.List())
	return s
}

// runs reports whether a workload has started.
func runs(w *identity.Workload) bool { return w.Local || len(w.Addrs) > 0 }

func (s *snapshot) indexWorkloads() {
	for _, w := range s.View.Workloads {
		if runs(w) {
			s.members[w.Service] = append(s.members[w.Service], w)
		}
	}
	for _, list := range s.members {
		slices.SortFunc(list, func(a, b *identity.Workload) int {
			return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Name, b.Name))
		})
	}
	for i := range s.View.Services {
		ks := &s.View.Services[i]
		s.named[ks.Namespace+"/"+ks.Name] = ks
		for _, w := range s.View.Behind(ks.Namespace, ks.Name) {
			if !slices.Contains(s.fronts[w.Service], ks) {
				s.addFront(w.Service, ks)
			}
		}
	}
}

func (s *snapshot) addFront(svc identity.Service, ks *identity.KubeService) {
	s.fronts[svc] = append(s.fronts[svc], ks)
	for _, p := range ks.Ports {
		if p.NodePort != 0 {
			key := nodePort{protocol: cmp.Or(p.Protocol, identity.TCP), port: p.NodePort}
			s.nodePorts[key] = append(s.nodePorts[key], svc)
		}
	}
}

func (s *snapshot) indexEdges() {
	seen := make(map[flow.Key]bool, len(s.Edges))
	for i := range s.Edges {
		seen[s.Edges[i].Key] = true
		s.addEdge(&edge{Edge: &s.Edges[i]})
	}
	for _, d := range s.Unseen {
		if !seen[d.Key] {
			s.addEdge(&edge{Edge: &flow.Edge{Key: d.Key}, declared: d.Reason})
		}
	}
}

func (s *snapshot) indexRoutes() {
	s.routed = map[flow.Key][]*routes.Object{}
	for _, r := range s.Routes {
		if r.Controller == nil {
			continue
		}
		client := flow.EndOf(resolve.PodPeer(r.Controller))
		for _, b := range r.Backends {
			key := flow.Key{Client: client, Server: flow.EndOf(resolve.PodPeer(b.Server)), Protocol: b.Protocol, Port: b.Port}
			s.routed[key] = append(s.routed[key], r.Object)
		}
	}
}

func (s *snapshot) addEdge(e *edge) {
	if e.Client.Kind == identity.Pod && e.Server.Kind == identity.Pod { // it resolves to no other service
		s.addEdgeOf(e.Client.Service, e)
		s.addEdgeOf(e.Server.Service, e)
		return
	}
	for _, r := range append(flow.Resolve([]flow.Edge{*e.Edge}, s.View), *e.Edge) {
		for _, end := range []flow.End{r.Client, r.Server} {
			if end.Kind == identity.Pod {
				s.addEdgeOf(end.Service, e)
			}
		}
	}
	if _, toNode := e.Server.NodeName(); toNode && e.Client.Kind == identity.Pod {
		// The backends of a node port see this client once it runs on the node that it calls.
		for _, svc := range s.nodePorts[nodePort{e.Protocol, e.Port}] {
			s.addEdgeOf(svc, e)
		}
	}
}

func (s *snapshot) addEdgeOf(svc identity.Service, e *edge) {
	if !slices.Contains(e.services, svc) {
		e.services = append(e.services, svc)
		s.edges[svc] = append(s.edges[svc], e)
	}
}

func (s *snapshot) indexAlerts(all []alert.Alert) {
	for i := range all {
		a := &all[i]
		services := []string{a.Client.Service, a.Server.Service}
		if a.Details != nil {
			services = append(services, a.Details.Affected...)
			for _, e := range a.Details.Edges {
				services = append(services, e.Server)
			}
		}
		slices.Sort(services)
		for _, name := range slices.Compact(services) {
			s.alerts[name] = append(s.alerts[name], a)
		}
	}
}

// publishedEdge returns an edge as a namespace may see it, and the peers that represent its ends.
func (s *snapshot) publishedEdge(e *edge, namespace string) (servicegraph.Edge, []identity.Peer) {
	seen := resolve.SeenEdge(s.View, e.Edge)
	sides := s.present.sides(&seen, namespace)
	out := servicegraph.Edge{
		Observed: servicegraph.Observed{Edge: learned.Abridged(*e.Edge)},
		Declared: e.declared,
		Verdict:  impact.Verdict(&s.present.active, s.View, e.Edge),
		Egress:   sides.Egress,
		Ingress:  sides.Ingress,
	}
	if s.permanent != nil {
		if later := s.permanent.sides(&seen, namespace); later != sides {
			out.Permanent = &later
		}
	}

	for _, r := range s.routed[e.Key] {
		if r.Metadata.Namespace == namespace {
			out.Routes = append(out.Routes, servicegraph.Route{Kind: r.Kind, Name: r.Metadata.Name})
		}
	}

	o := &out.Observed
	o.AtClient.Heard = 0 // the Heard fields have a meaning only on the reporting node
	o.AtServer.Heard = 0
	if o.Client.Service.Namespace != namespace {
		o.Process = flow.Process{}
		if e.declared != "" && o.Client.Kind == identity.Pod {
			out.Declared = "declared by the client, but never seen"
		}
	}
	return out, slices.Concat(seen.Clients, seen.Servers)
}

func (s *worlds) sides(e *simulate.Edge, namespace string) servicegraph.Sides {
	return servicegraph.Sides{
		Egress:  s.side(e, policy.Egress, e.Clients, namespace),
		Ingress: s.side(e, policy.Ingress, e.Servers, namespace),
	}
}

// side evaluates one end of an edge for the readers in a namespace. For an end in that namespace, it ignores the
// policies that namespaces own and names the deciding rule. For any other end, it reveals only whether that end denies.
func (s *worlds) side(e *simulate.Edge, dir policy.Direction, ends []identity.Peer, namespace string) servicegraph.Side {
	inside := slices.ContainsFunc(ends, func(p identity.Peer) bool { return p.Workload != nil && p.Workload.Namespace == namespace })
	world := &s.active
	if inside {
		world = &s.imposed
	}
	oneEnd := simulate.World{Judge: func(c policy.Connection) policy.Decision {
		d := world.Judge(c)
		d.Verdict = d.Side(dir).Verdict
		return d
	}}
	both, _, ok := oneEnd.Strictest(e)
	d := both.Side(dir)
	switch {
	case !ok: // the edge cannot be evaluated
	case inside && d.By != policy.Key{}:
		out := servicegraph.Side{Denied: d.Verdict == policy.Deny, Tier: tierOf(world.Set, d), Rule: d.Rule}
		if p := world.Set.Find(d.By); p != nil && out.Tier == policy.NamespaceTier.String() {
			out.Priority = servicegraph.PriorityOf(p)
		}
		return out
	case d.Verdict == policy.Deny:
		return servicegraph.Side{Denied: true, Tier: servicegraph.TierDefault}
	}
	return servicegraph.Side{}
}

// tierOf returns the tier of the last step of a decision that a policy has made.
func tierOf(set *policy.Set, d policy.SideDecision) string {
	if len(d.Steps) > 0 {
		return d.Steps[len(d.Steps)-1].Tier
	}
	return set.Find(d.By).Spec.Tier.String() // the decision is brief
}
