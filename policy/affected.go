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
	cluster []selectedBy            // affected policies that are not limited to one namespace
	open    map[selectedBy]bool     // the set of all items in spaces and cluster

	set   *Set
	view  *identity.View
	empty []*identity.EmptyPort // Service ports that lost their last ready backend or gained their first
}

// selectedBy identifies one direction of an affected policy.
type selectedBy struct {
	*compiled
	dir       Direction
	namespace string // namespace of the affected workloads; empty for all
}

// Affected returns the workloads whose compiled rules in v may differ from those in an earlier view of the same index, or
// in any view between the two. d is the change since that earlier view, from [identity.View.Since]. The policies must be
// the same for both views. The cost depends on the change and the rules that match it, not on the number of workloads or
// policies.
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

// objects marks the rules and grants that depend on changed Services, nodes and blocks.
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
		f.nodes = true
		f.egress = f.egress || f.view.HasPublishedPorts()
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
	switch {
	case a.egress:
		return true
	case a.nodes && !a.view.IsHere(w):
		return true
	case a.assumed && !w.ResolversKnown():
		return true
	}
	selects := func(p selectedBy) bool { return p.selected(w) }
	return slices.ContainsFunc(a.spaces[w.Namespace], selects) || slices.ContainsFunc(a.cluster, selects) || a.reachesEmpty(w)
}

// finder builds an Affected.
type finder struct {
	*Affected
	*links
	endpoints   map[netip.Addr][]link // the cache of endpointsAt; nil until its first call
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
	reachUnchanged := c.Before != nil && c.After != nil && sameReach(c.Before, c.After)
	if reachUnchanged && c.Before.SameLabels(c.After) && maps.Equal(c.Before.NamespaceLabels, c.After.NamespaceLabels) {
		return // no field that rules depend on has changed
	}
	for _, w := range []*identity.Workload{c.Before, c.After} {
		if w == nil {
			continue
		}
		covered := f.allInPodRanges(w.Addrs)
		f.eachSelectorPeer(w, func(x link) {
			if covered && x.peer.isCluster() && !x.byPortName() {
				return // a pod range already covers the workload
			}
			var affected bool
			if reachUnchanged { // only labels changed, which matters if they change the selection
				affected = x.peer.matchesWorkload(c.Before) != x.peer.matchesWorkload(c.After)
			} else {
				affected = x.peer.matchesWorkload(w)
			}
			if affected {
				f.markRuleFor(x, w)
			}
		})
		for _, x := range f.served[w.Namespace] {
			if f.serves(x.peer.service, w) {
				f.markRule(x)
			}
		}
		if !reachUnchanged {
			f.addresses(w)
		}
	}
}

func (f *finder) allInPodRanges(addrs []netip.Addr) bool {
	for _, a := range addrs {
		if !inPodRange(f.view, a) {
			return false
		}
	}
	return true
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
		if f.hasNames {
			f.singleAddresses(a)
		}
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

// singleAddresses finds the egress rules that match one address without regard to its owner. A DNS name can override
// them only while no workload owns the address; see [resolution.single].
func (f *finder) singleAddresses(a netip.Addr) {
	block := identity.Single(a)
	f.markRules(f.blocks[block])
	for _, x := range f.groups {
		if slices.Contains(containing(x.peer.prefixes, a), block) {
			f.markRule(x)
		}
	}
	for _, x := range f.nets {
		if slices.Contains(f.view.Networks[x.peer.network], block) {
			f.markRule(x)
		}
	}
	if isHost(f.view, a) {
		f.egress = true // the built-in rules match these addresses too
	}
}

// isHost reports whether an address is that of a resolver, the own node or the API server. Those of other nodes are not
// needed, because the view reports a change of their owner in [identity.Delta.Hosts].
func isHost(v *identity.View, a netip.Addr) bool {
	isAPIServer := slices.ContainsFunc(v.APIServer(), func(e identity.Endpoint) bool { return e.Addr == a })
	return isAPIServer || v.IsKnownResolver(a) || slices.Contains(v.NodeAddrs, a)
}
