package policy

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Affected is the set of workloads whose compiled rules an identity change can alter. It may
// include unchanged workloads, but never omits a changed one.
type Affected struct {
	all     bool
	egress  bool                    // all workloads with egress rules are affected
	nodes   bool                    // the addresses of another node changed
	assumed bool                    // the resolvers that are assumed for workloads without known ones may have changed
	ids     map[string]bool         // workloads that changed, or that share a Service with one that did
	spaces  map[string][]selectedBy // affected namespaced policies, by namespace
	cluster []selectedBy
	open    map[selectedBy]bool // the set of all items in spaces and cluster

	set   *Set
	view  *identity.View
	empty []*identity.EmptyPort // ports that became or stopped being empty
}

// selectedBy identifies one direction of an affected policy.
type selectedBy struct {
	*compiled
	dir       Direction
	namespace string // namespace of the affected workloads; empty for all
}

// Affected returns the workloads whose compiled rules differ between v and an earlier view of the
// same index, or any view between them. d comes from [identity.View.Since], and the set must be the
// same for both views. The cost depends on the change and the rules that match it, not on the
// number of workloads or policies.
func (s *Set) Affected(v *identity.View, d identity.Delta) *Affected {
	a := &Affected{all: d.Whole || d.OwnNode, ids: map[string]bool{}, spaces: map[string][]selectedBy{}, open: map[selectedBy]bool{}}
	if a.all {
		return a
	}
	a.set = s
	a.view = v
	a.empty = slices.Clone(d.EmptyPorts)
	f := &finder{Affected: a, links: s.linked()}
	for _, c := range slices.Concat(d.Changes, d.Interim) {
		f.assumed = f.assumed || c.ChangesResolvers()
		f.change(c)
		f.hostPorts(c.Before)
		f.hostPorts(c.After)
		if len(d.VIPs) > 0 { // the workload may have left a Service
			f.behind(c.Before)
			f.behind(c.After)
		}
	}
	for _, key := range d.VIPs {
		f.port(key)
	}
	f.objects(d)
	return a
}

// objects finds the rules and grants that depend on changed Services, nodes and blocks.
func (f *finder) objects(d identity.Delta) {
	for _, name := range d.Services {
		for _, x := range f.served[name.Namespace] {
			if x.peer.service.Name == name.Name {
				f.markRule(x)
			}
		}
	}
	for _, w := range d.Backends {
		f.ids[w.ID] = true
		f.behind(w)
	}
	if len(d.Hosts) > 0 {
		f.nodes, f.egress = true, f.egress || f.view.HasPublishedPorts()
		f.markRules(f.hosts)
		for _, x := range f.namespaces {
			if x.peer.selectsHosts(f.view, x.dir) {
				f.markRule(x)
			}
		}
	}
	if d.World {
		f.markRules(f.world)
	}
	if d.Cluster || slices.ContainsFunc(d.Hosts, func(a netip.Addr) bool { return inSorted(f.view.PodRanges(), a) }) {
		f.markRules(f.wholeCluster)
	}
	for _, c := range f.set.grants {
		if c.grant.world && (d.World || f.worldOwners || len(d.Hosts) > 0) {
			f.cluster = append(f.cluster, selectedBy{compiled: c})
		}
	}
}

func (f *finder) markRules(list []link) {
	for _, x := range list {
		f.markRule(x)
	}
}

// Includes reports whether the compiled rules of a workload may have changed.
func (a *Affected) Includes(w *identity.Workload) bool {
	if a.all || a.ids[w.ID] {
		return true
	}
	if w.HostNetwork {
		return false
	}
	if a.egress || a.nodes && !a.view.IsHere(w) || a.assumed && !w.ResolversKnown() {
		return true
	}
	about := func(p selectedBy) bool { return p.selected(w) }
	return slices.ContainsFunc(a.spaces[w.Namespace], about) || slices.ContainsFunc(a.cluster, about) || a.reachesEmpty(w)
}

// finder builds an Affected.
type finder struct {
	*Affected
	*links
	endpoints   map[netip.Addr][]link // see endpointsAt
	worldOwners bool                  // a workload took or released an address in the blocks of the world
}

// markRule marks a rule as affected wherever its policy applies.
func (f *finder) markRule(x link) { f.markRuleIn(x, x.policy.Namespace) }

// markRuleFor marks a rule as affected because its peer selects w.
func (f *finder) markRuleFor(x link, w *identity.Workload) {
	if x.peer.followsSubject() {
		f.markRuleIn(x, w.Namespace)
	} else {
		f.markRule(x)
	}
}

func (f *finder) markRuleIn(x link, namespace string) {
	by := selectedBy{x.policy, x.dir, namespace}
	if f.open[by] {
		return
	}
	f.open[by] = true
	if namespace == "" {
		f.cluster = append(f.cluster, by)
	} else {
		f.spaces[namespace] = append(f.spaces[namespace], by)
	}
}

// endpointsAt returns the egress rules for Services without a selector that have an endpoint at an
// address.
func (f *finder) endpointsAt(a netip.Addr) []link {
	if f.endpoints == nil {
		f.endpoints = map[netip.Addr][]link{}
		for _, x := range f.toServices {
			for _, e := range f.view.Endpoints(x.peer.service.Namespace, x.peer.service.Name) {
				f.endpoints[e.Addr] = append(f.endpoints[e.Addr], x)
			}
		}
	}
	return f.endpoints[a]
}

// change finds the rules that matched a changed workload before or match it now.
func (f *finder) change(c identity.Change) {
	for _, w := range []*identity.Workload{c.Before, c.After} {
		if w != nil {
			f.ids[w.ID] = true
		}
	}
	same := c.Before != nil && c.After != nil && sameReach(c.Before, c.After)
	if same && c.Before.SameLabels(c.After) && maps.Equal(c.Before.NamespaceLabels, c.After.NamespaceLabels) {
		return // no field that rules depend on has changed
	}
	for _, w := range []*identity.Workload{c.Before, c.After} {
		if w == nil {
			continue
		}
		covered := !slices.ContainsFunc(w.Addrs, func(a netip.Addr) bool { return !inPodRange(f.view, a) })
		f.eachSelectorPeer(w, func(x link) {
			if covered && x.peer.isCluster() && !x.byPortName() {
				return // a pod range already covers the workload
			}
			if !same && x.peer.matchesWorkload(w) || same && x.peer.matchesWorkload(c.Before) != x.peer.matchesWorkload(c.After) {
				f.markRuleFor(x, w)
			}
		})
		for _, x := range f.served[w.Namespace] {
			if f.serves(x.peer.service, w) {
				f.markRule(x)
			}
		}
		if !same {
			f.addresses(w)
		}
	}
}

// sameReach reports whether two versions of a workload have the same namespace, addresses and ports.
func sameReach(a, b *identity.Workload) bool {
	return a.Namespace == b.Namespace && a.HostNetwork == b.HostNetwork && slices.Equal(a.Addrs, b.Addrs) && slices.Equal(a.Ports, b.Ports)
}

// matchesWorkload reports whether a selector peer or the network "cluster" matches a workload.
func (p *peer) matchesWorkload(w *identity.Workload) bool {
	if w.HostNetwork || len(w.Addrs) == 0 {
		return false
	}
	return p.kind != PeerPods || p.selected(w, w)
}

// serves reports whether a Service selects a workload.
func (f *finder) serves(ref *ServiceRef, w *identity.Workload) bool {
	s := f.view.KubeService(identity.Service{Namespace: ref.Namespace, Name: ref.Name})
	return s != nil && s.Selects(w)
}

// addresses finds the rules that depend on which workload owns an address.
func (f *finder) addresses(w *identity.Workload) {
	for _, x := range f.toHosts {
		if x.byPortName() {
			f.markRule(x)
		}
	}
	for _, a := range w.Addrs {
		f.worldOwners = f.worldOwners || inSorted(f.view.World(), a)
		for _, x := range f.external {
			if inSorted(x.peer.externalBlocks(f.view), a) && !inBlocks(f.view.PodBlocks, a) {
				f.markRule(x)
			}
		}
		f.markRules(f.endpointsAt(a))
		for _, x := range f.named {
			if x.peer == nil || inBlocks(x.peer.prefixes, a) {
				f.markRule(x)
			}
		}
		for _, x := range f.nets {
			if x.byPortName() && x.peer.inNetwork(f.view, a) {
				f.markRule(x)
			}
		}
		if len(f.view.NodePortsAt(a)) > 0 { // an address has node ports only while no workload owns it
			f.egress = true
		}
		if _, virtual := f.view.VIPNames[a]; virtual { // a Service's address is hidden while a workload owns it
			for _, key := range f.view.PortsOf(a) {
				f.port(key)
				if e := f.view.EmptyPort(key); e != nil {
					f.empty = append(f.empty, e)
				}
			}
		}
	}
}

// port finds the rules that depend on the backends of a Service port. It also finds the rules that match the Service's
// address, which apply if the port has no backends.
func (f *finder) port(key identity.VIPKey) {
	f.addressBehind(key.Addr)
	if slices.Contains(f.view.NodePortsAt(key.Addr), key) { // the Service port takes precedence over a node port with the same address and number
		f.egress = true
	}
	f.markRules(f.toHosts)
	var last *identity.Workload
	for _, b := range f.view.Backends(key) {
		w := b.Workload
		f.ids[w.ID] = true
		if alike := last != nil && !w.HostNetwork && last.Namespace == w.Namespace && last.SameLabels(w); alike {
			f.addressesBehind(w)
			continue // replicas match the same selectors
		}
		f.behind(w)
		last = w
	}
}

// behind finds the egress rules that match a current or former backend.
func (f *finder) behind(w *identity.Workload) {
	if w == nil {
		return
	}
	f.addressesBehind(w)
	f.markEgressTo(w)
	if w.HostNetwork { // a host-network backend is matched by its address, which another workload may own
		for _, a := range w.Addrs {
			if owner := f.view.Owner(a); owner != nil {
				f.ids[owner.ID] = true // the owner can reach itself through the Service
				f.markEgressTo(owner)
			}
		}
	}
}

// markEgressTo marks the egress rules that select a workload.
func (f *finder) markEgressTo(w *identity.Workload) {
	f.eachSelectorPeer(w, func(x link) {
		if x.dir == Egress && x.peer.matchesWorkload(w) {
			f.markRuleFor(x, w)
		}
	})
	for _, x := range f.served[w.Namespace] {
		if x.dir == Egress && f.serves(x.peer.service, w) {
			f.markRule(x)
		}
	}
}

func (f *finder) addressesBehind(w *identity.Workload) {
	for _, a := range w.Addrs {
		f.addressBehind(a)
	}
}

// addressBehind finds the egress rules that match the address of a Service or backend.
func (f *finder) addressBehind(a netip.Addr) {
	f.eachBlockAround(f.view, a, f.markRule)
	f.markRules(f.endpointsAt(a))
	if !f.view.NoDNS && f.view.IsKnownResolver(a) {
		f.egress = true // the built-in rule for DNS applies to all isolated workloads
	}
}
