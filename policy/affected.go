package policy

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Affected says whose sides a change of identities can touch. It may name a workload whose sides stay
// as they are, and never leaves out one whose sides change.
type Affected struct {
	all     bool
	egress  bool                    // everybody whom rules of egress are about
	nodes   bool                    // the addresses of another node changed
	ids     map[string]bool         // workloads that changed, or are behind a Service where others changed
	spaces  map[string][]selectedBy // policies of a namespace that are about the change
	cluster []selectedBy
	open    map[selectedBy]bool // those that are in spaces or cluster

	set   *Set
	view  *identity.View
	empty []*identity.EmptyPort // that became or stopped being empty
}

// selectedBy is a policy with the direction in which it is about the change.
type selectedBy struct {
	*compiled
	dir       Direction
	namespace string // of the affected workloads; empty: all
}

// Affected finds whose sides differ between an earlier view of the same index and this one, given how
// they differ ([identity.View.Since]), or any view between them. What it costs depends on what changed and on the rules about
// that, not on the number of workloads or policies. The set must be the same for both views.
func (s *Set) Affected(v *identity.View, d identity.Delta) *Affected {
	a := &Affected{all: d.Whole || d.OwnNode, ids: map[string]bool{}, spaces: map[string][]selectedBy{}, open: map[selectedBy]bool{}}
	if a.all {
		return a
	}
	a.set, a.view, a.empty = s, v, slices.Clone(d.EmptyPorts)
	f := &finder{Affected: a, links: s.linked()}
	for _, c := range slices.Concat(d.Changes, d.Interim) {
		f.change(c)
		f.hostPorts(c.Before)
		f.hostPorts(c.After)
		if len(d.VIPs) > 0 { // it may be the one that has left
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
				f.hit(x)
			}
		}
	}
	for _, w := range d.Backends {
		f.ids[w.ID] = true
		f.behind(w)
	}
	if len(d.Hosts) > 0 {
		f.nodes, f.egress = true, f.egress || f.view.HasPublishedPorts()
		f.hitAll(f.hosts)
		for _, x := range f.namespaces {
			if x.peer.selectsHosts(f.view, x.dir) {
				f.hit(x)
			}
		}
	}
	if d.World {
		f.hitAll(f.world)
	}
	if d.Cluster || slices.ContainsFunc(d.Hosts, func(a netip.Addr) bool { return inSorted(f.view.PodRanges(), a) }) {
		f.hitAll(f.wholeCluster)
	}
	for _, c := range f.set.grants {
		if c.grant.world && (d.World || d.Neighbourhoods || len(d.Hosts) > 0) {
			f.cluster = append(f.cluster, selectedBy{compiled: c})
		}
	}
}

func (f *finder) hitAll(list []link) {
	for _, x := range list {
		f.hit(x)
	}
}

// Includes says whether the sides of a workload may have changed.
func (a *Affected) Includes(w *identity.Workload) bool {
	if a.all || a.ids[w.ID] {
		return true
	}
	if w.HostNetwork {
		return false
	}
	if a.egress || a.nodes && !a.view.IsHere(w) {
		return true
	}
	about := func(p selectedBy) bool { return p.selected(w) }
	return slices.ContainsFunc(a.spaces[w.Namespace], about) || slices.ContainsFunc(a.cluster, about) || a.reachesEmpty(w)
}

// finder is at work on one Affected.
type finder struct {
	*Affected
	*links
	endpoints map[netip.Addr][]link // see endpointsAt
}

// hit notes that a rule is affected wherever its policy applies.
func (f *finder) hit(x link) { f.hitIn(x, x.policy.Namespace) }

// hitBy notes that a rule is affected because its peer selects w.
func (f *finder) hitBy(x link, w *identity.Workload) {
	if x.peer.followsSubject() {
		f.hitIn(x, w.Namespace)
	} else {
		f.hit(x)
	}
}

func (f *finder) hitIn(x link, namespace string) {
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

// endpointsAt returns the egress rules for selectorless Services that have an endpoint at an address.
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

// change finds who is told of one workload's change: those with rules that meant it, or mean it now.
func (f *finder) change(c identity.Change) {
	for _, w := range []*identity.Workload{c.Before, c.After} {
		if w != nil {
			f.ids[w.ID] = true
		}
	}
	same := c.Before != nil && c.After != nil && sameReach(c.Before, c.After)
	if same && maps.Equal(c.Before.Labels, c.After.Labels) && maps.Equal(c.Before.NamespaceLabels, c.After.NamespaceLabels) {
		return // another node, source or service: nothing that a rule asks for
	}
	for _, w := range []*identity.Workload{c.Before, c.After} {
		if w == nil {
			continue
		}
		covered := !slices.ContainsFunc(w.Addrs, func(a netip.Addr) bool { return !inPodRange(f.view, a) })
		f.selectable(w, func(x link) {
			if covered && x.peer.isCluster() && !x.byPortName() {
				return // a block stands for it
			}
			if !same && x.peer.means(w) || same && x.peer.means(c.Before) != x.peer.means(c.After) {
				f.hitBy(x, w)
			}
		})
		for _, x := range f.served[w.Namespace] {
			if f.serves(x.peer.service, w) {
				f.hit(x)
			}
		}
		if !same {
			f.addresses(w)
		}
	}
}

// sameReach says that a workload is reached in the same way as before.
func sameReach(a, b *identity.Workload) bool {
	return a.Namespace == b.Namespace && a.HostNetwork == b.HostNetwork && slices.Equal(a.Addrs, b.Addrs) && slices.Equal(a.Ports, b.Ports)
}

// means says whether a peer by labels, or the network "cluster", is that workload.
func (p *peer) means(w *identity.Workload) bool {
	if w.HostNetwork || len(w.Addrs) == 0 {
		return false
	}
	return !p.selects || p.selected(w, w)
}

// serves says whether a Service selects a workload, as it was or is.
func (f *finder) serves(ref *ServiceRef, w *identity.Workload) bool {
	s := f.view.KubeService(identity.Service{Namespace: ref.Namespace, Name: ref.Name})
	return s != nil && s.Selects(w)
}

// addresses finds the rules that depend on which workload owns an address.
func (f *finder) addresses(w *identity.Workload) {
	for _, x := range f.loose {
		if x.byPortName() {
			f.hit(x)
		}
	}
	for _, a := range w.Addrs {
		for _, x := range f.external {
			if inSorted(x.peer.externalBlocks(f.view), a) && !inBlocks(f.view.PodBlocks, a) {
				f.hit(x)
			}
		}
		for _, x := range f.endpointsAt(a) {
			f.hit(x)
		}
		for _, x := range f.named {
			if x.peer == nil || inBlocks(x.peer.prefixes, a) {
				f.hit(x)
			}
		}
		for _, x := range f.nets {
			if x.byPortName() && x.peer.inNetwork(f.view, a) {
				f.hit(x)
			}
		}
		if len(f.view.NodePortsAt(a)) > 0 { // a workload's address has no node ports
			f.egress = true
		}
		if _, virtual := f.view.VIPNames[a]; virtual { // a workload's address is no Service's
			for _, key := range f.view.PortsOf(a) {
				f.port(key)
				if e := f.view.EmptyPort(key); e != nil {
					f.empty = append(f.empty, e)
				}
			}
		}
	}
}

// port finds who is told that others are behind a Service's port now: a client's right to it hangs on
// all workloads there, and on rules about the address itself where there are none.
func (f *finder) port(key identity.VIPKey) {
	f.addressBehind(key.Addr)
	if slices.Contains(f.view.NodePortsAt(key.Addr), key) { // the Service port may hide or reveal a port of the node
		f.egress = true
	}
	f.hitAll(f.loose)
	var last *identity.Workload
	for _, b := range f.view.Backends(key) {
		w := b.Workload
		f.ids[w.ID] = true
		if alike := last != nil && !w.HostNetwork && last.Namespace == w.Namespace && maps.Equal(last.Labels, w.Labels); alike {
			f.addressesBehind(w)
			continue // most are
		}
		f.behind(w)
		last = w
	}
}

// behind finds who may talk with a workload that is, or was, behind a Service.
func (f *finder) behind(w *identity.Workload) {
	if w == nil {
		return
	}
	f.addressesBehind(w)
	f.meant(w)
	if w.HostNetwork { // it is judged by its address, which is another's perhaps
		for _, a := range w.Addrs {
			if owner := f.view.Owner(a); owner != nil {
				f.ids[owner.ID] = true // the Service is itself to it
				f.meant(owner)
			}
		}
	}
}

// meant finds the egress rules that mean a workload.
func (f *finder) meant(w *identity.Workload) {
	f.selectable(w, func(x link) {
		if x.dir == Egress && x.peer.means(w) {
			f.hitBy(x, w)
		}
	})
	for _, x := range f.served[w.Namespace] {
		if x.dir == Egress && f.serves(x.peer.service, w) {
			f.hit(x)
		}
	}
}

func (f *finder) addressesBehind(w *identity.Workload) {
	for _, a := range w.Addrs {
		f.addressBehind(a)
	}
}

// addressBehind finds who may talk with a Service's address, or one behind it, by address.
func (f *finder) addressBehind(a netip.Addr) {
	f.around(f.view, a, f.hit)
	for _, x := range f.endpointsAt(a) {
		f.hit(x)
	}
	if !f.view.NoDNS && slices.Contains(f.view.Resolvers, a) {
		f.egress = true // whoever is isolated may ask it
	}
}
