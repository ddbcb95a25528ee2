package identity

import (
	"net/netip"
	"slices"
)

// degree is the degree of the B-trees. A change copies one node per level, and a node holds up to 2*degree items.
const degree = 16

// snapshot is the part of a view that is derived from workloads. It is immutable once it is part of
// a view, and shares all unchanged tree nodes with the next snapshot.
type snapshot struct {
	hostNetwork []*Workload // host-network workloads, sorted by ID
	owners      tree[addrOwner]
	local       tree[addrOwner]    // addresses that are valid only in a named network, by address and workload ID
	shared      int                // the number of entries in local that repeat the address of another entry
	spaces      tree[workloadList] // workloads by namespace
	labels      tree[workloadList] // workloads by label and value
	served      tree[workloadList] // the workloads that each Service selects, by namespace and name of the Service
	vips        tree[portBackends] // the workloads behind every port of every Service
	fronts      tree[front]        // the Service ports, by their own and their backends' addresses
	former      tree[portBackends] // the backends that have left each port
	empty       tree[emptyItem]    // the ports without ready backends

	formerFronts tree[front] // the empty ports, by the addresses of their former backends
	hostPorts    tree[hostPort]
}

type addrOwner struct {
	addr     netip.Addr
	workload *Workload
}

type portBackends struct {
	key      VIPKey
	backends []Backend // sorted by workload ID
}

// front links an address to a Service port. The address is that of the Service or of one of its backends.
type front struct {
	addr netip.Addr
	key  VIPKey
}

func newSnapshot() snapshot {
	byListKey := func(a, b workloadList) bool {
		if a.name != b.name {
			return a.name < b.name
		}
		return a.value < b.value
	}
	return snapshot{
		owners: newTree(func(a, b addrOwner) bool { return a.addr.Less(b.addr) }),
		local: newTree(func(a, b addrOwner) bool {
			if c := a.addr.Compare(b.addr); c != 0 {
				return c < 0
			}
			return a.workload.ID < b.workload.ID
		}),
		spaces: newTree(byListKey),
		labels: newTree(byListKey),
		served: newTree(byListKey),
		vips:   newTree(func(a, b portBackends) bool { return compareVIPs(a.key, b.key) < 0 }),
		former: newTree(func(a, b portBackends) bool { return compareVIPs(a.key, b.key) < 0 }),
		empty:  newTree(func(a, b emptyItem) bool { return compareVIPs(a.key, b.key) < 0 }),
		fronts: newTree(front.less),

		formerFronts: newTree(front.less),
		hostPorts:    newHostPortTree(),
	}
}

func (a front) less(b front) bool {
	if c := a.addr.Compare(b.addr); c != 0 {
		return c < 0
	}
	return compareVIPs(a.key, b.key) < 0
}

func eachFront(fronts tree[front], p netip.Prefix, do func(VIPKey)) {
	items(fronts).AscendGreaterOrEqual(front{addr: p.Masked().Addr()}, func(f front) bool {
		if !p.Contains(f.addr) {
			return false
		}
		do(f.key)
		return true
	})
}

// clone returns a copy-on-write copy.
func (p snapshot) clone() snapshot {
	return snapshot{
		hostNetwork:  p.hostNetwork,
		owners:       cloneTree(p.owners),
		local:        cloneTree(p.local),
		shared:       p.shared,
		spaces:       cloneTree(p.spaces),
		labels:       cloneTree(p.labels),
		served:       cloneTree(p.served),
		vips:         cloneTree(p.vips),
		fronts:       cloneTree(p.fronts),
		former:       cloneTree(p.former),
		empty:        cloneTree(p.empty),
		formerFronts: cloneTree(p.formerFronts),
		hostPorts:    cloneTree(p.hostPorts),
	}
}

// Change is a workload before and after a change. Before is nil if it was added, and After if it was removed.
type Change struct{ Before, After *Workload }

func (c Change) id() string { return c.workload().ID }

// workload returns After, or Before if the workload was removed.
func (c Change) workload() *Workload {
	if c.After != nil {
		return c.After
	}
	return c.Before
}

// updateOwners updates the owners of addresses. It calls count with 1 for each acquired address and
// -1 for each released one.
func (p *snapshot) updateOwners(changes []Change, count func(a netip.Addr, by int)) {
	// All releases come first, because an address may pass from one workload to another.
	for _, c := range changes {
		after := c.After.ownAddrs()
		for _, a := range c.Before.ownAddrs() {
			if !slices.Contains(after, a) {
				p.disown(a, c.Before)
				count(a, -1)
			}
		}
	}
	for _, c := range changes {
		before := c.Before.ownAddrs()
		for _, a := range c.After.ownAddrs() {
			items(p.owners).ReplaceOrInsert(addrOwner{a, c.After})
			if c.After.Networks[a] != "" {
				_, replaced := items(p.local).ReplaceOrInsert(addrOwner{a, c.After})
				if !replaced && len(p.sharing(a)) > 1 {
					p.shared++
				}
			}
			if !slices.Contains(before, a) {
				count(a, 1)
			}
		}
	}
}

// disown releases an address. If another workload has the address in another network, that workload keeps it.
func (p *snapshot) disown(a netip.Addr, w *Workload) {
	_, deleted := items(p.local).Delete(addrOwner{a, w})
	if deleted && len(p.sharing(a)) > 0 {
		p.shared--
		items(p.owners).ReplaceOrInsert(addrOwner{a, p.sharing(a)[0]})
		return
	}
	items(p.owners).Delete(addrOwner{addr: a})
}

// sharing returns the workloads that have the address a in different networks.
func (p *snapshot) sharing(a netip.Addr) (out []*Workload) {
	items(p.local).AscendGreaterOrEqual(addrOwner{a, &Workload{}}, func(x addrOwner) bool {
		if x.addr == a {
			out = append(out, x.workload)
		}
		return x.addr == a
	})
	return out
}

// ownAddrs returns the workload's addresses, or nil if it is a host-network workload.
func (w *Workload) ownAddrs() []netip.Addr {
	if w == nil || w.HostNetwork {
		return nil
	}
	return w.Addrs
}

// updateLists applies changes, sorted by ID, to the lists of workloads.
func (p *snapshot) updateLists(changes []Change) {
	spaces := listChanges{}
	labels := listChanges{}
	hosts := listChanges{}
	for _, c := range changes {
		// The old version leaves its lists, and then the new version joins its own, which may be different ones.
		for _, half := range []Change{{Before: c.Before}, {After: c.After}} {
			w := half.workload()
			if w == nil {
				continue
			}
			spaces.note(listKey{name: w.Namespace}, half)
			for k, val := range w.Labels {
				labels.note(listKey{k, val}, half)
			}
			labels.note(serviceListKey(LabelValue(w.Service.Name)), half)
			for key, value := range w.OtherLabels() {
				if key == ServiceLabel {
					labels.note(serviceListKey(value), half)
				} else {
					labels.note(listKey{key, value}, half)
				}
			}
			if w.HostNetwork {
				hosts.note(listKey{}, half)
			}
		}
	}
	spaces.apply(p.spaces)
	labels.apply(p.labels)
	p.hostNetwork = merge(p.hostNetwork, hosts[listKey{}])
}
