package identity

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// maxFormerBackends limits the former backends that are kept for one Service port. All replicas of a workload count as
// one backend.
const maxFormerBackends = 8

// EmptyPort is a Service port without ready backends. It is immutable.
type EmptyPort struct {
	Key     VIPKey
	Service *KubeService
	Port    ServicePort

	NamespaceLabels Labels
	// Former are the most recent backends of the port. Their addresses may have other owners by now.
	Former []Backend
	// Remembered holds the labels of the remembered services that the Service selects. Unlike
	// Former, it survives a restart.
	Remembered []Labels
}

// EmptyPort returns the description of a Service port if it has no ready backends, and nil
// otherwise. key may also be its node port.
func (v *View) EmptyPort(key VIPKey) *EmptyPort {
	x, _ := items(v.empty).Get(emptyItem{key: v.servicePortOf(key)})
	return x.port
}

// EmptyPorts iterates over all Service ports without ready backends, in order.
func (v *View) EmptyPorts() iter.Seq[*EmptyPort] {
	return func(yield func(*EmptyPort) bool) {
		items(v.empty).Ascend(func(x emptyItem) bool { return yield(x.port) })
	}
}

// FormerFronts calls do for every empty port that once had a backend at the given address.
func (v *View) FormerFronts(a netip.Addr, do func(VIPKey)) { eachFront(v.formerFronts, Single(a), do) }

func (e *EmptyPort) eachFormer(do func(front)) {
	for _, b := range e.Former {
		for _, a := range b.Workload.Addrs {
			do(front{a, e.Key})
		}
	}
}

type emptyItem struct {
	key  VIPKey
	port *EmptyPort
}

// trackEmptyLocked updates the former backends of the given ports, and whether they are empty. It returns the ports
// that became or stopped being empty.
func (ix *Index) trackEmptyLocked(v, before *View, keys []VIPKey) (changed []*EmptyPort) {
	for _, key := range keys {
		if old, found := items(v.empty).Delete(emptyItem{key: key}); found {
			changed = append(changed, old.port)
			old.port.eachFormer(func(f front) { items(v.formerFronts).Delete(f) })
		}
		s, port := ix.serviceTable.owner(key)
		former := v.formerBackends(before, key)
		if len(former) > 0 && s != nil {
			items(v.former).ReplaceOrInsert(portBackends{key, former})
		} else {
			items(v.former).Delete(portBackends{key: key})
		}
		if s == nil || slices.ContainsFunc(v.serviceBackends(key), isReady) {
			continue
		}
		e := &EmptyPort{
			Key:             key,
			Service:         &s.KubeService,
			Port:            port,
			Former:          former,
			Remembered:      ix.registry.selectedBy(&s.KubeService),
			NamespaceLabels: ix.namespaceLabels(s.Namespace, nil),
		}
		items(v.empty).ReplaceOrInsert(emptyItem{key, e})
		e.eachFormer(func(f front) { items(v.formerFronts).ReplaceOrInsert(f) })
		changed = append(changed, e)
	}
	return changed
}

func isReady(b Backend) bool { return !b.Workload.Unready }

// formerBackends returns the backends that have left a port, the most recent first.
func (v *View) formerBackends(before *View, key VIPKey) []Backend {
	if before.ServiceAt(key) != v.ServiceAt(key) {
		return nil // the address was assigned to another Service
	}
	x, _ := items(before.former).Get(portBackends{key: key})
	former := x.backends
	eachMissing(before.serviceBackends(key), v.serviceBackends(key), func(gone Backend) {
		if !gone.Known() { // for an endpoint address, remember the pod that had it
			if pod := before.Owner(gone.Workload.Addrs[0]); pod != nil {
				gone.Workload = pod
			}
		}
		next := []Backend{gone}
		for _, b := range former {
			if len(next) < maxFormerBackends && !areReplicas(b, gone) {
				next = append(next, b)
			}
		}
		former = next
	})
	return former
}

// areReplicas reports whether two backends look the same to every selector.
func areReplicas(a, b Backend) bool {
	x := a.Workload
	y := b.Workload
	if x.HostNetwork || y.HostNetwork { // policies match these by address
		return a.Port == b.Port && x.ID == y.ID
	}
	return a.Port == b.Port && x.SameLabels(y)
}

// selectedBy returns the labels, including the derived ones, of the remembered services that s selects.
func (m *registry) selectedBy(s *KubeService) (out []Labels) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var selected []*Remembered
	for _, r := range m.spaces[s.Namespace] {
		if s.Selects(&Workload{Namespace: r.Namespace, Labels: r.Labels}) {
			selected = append(selected, r)
		}
	}
	slices.SortFunc(selected, func(a, b *Remembered) int { return strings.Compare(a.Name, b.Name) })
	for _, r := range selected[:min(len(selected), maxFormerBackends)] {
		out = append(out, r.NativeLabels())
	}
	return out
}

// emptyPortsOutdatedLocked reports whether the namespace of an empty port was relabeled. The check is needed because
// such a namespace may have no workload whose update would reveal the new labels.
func (ix *Index) emptyPortsOutdatedLocked() bool {
	if ix.last == nil {
		return false
	}
	for e := range ix.last.EmptyPorts() {
		if !maps.Equal(e.NamespaceLabels, ix.namespaceLabels(e.Service.Namespace, nil)) {
			return true
		}
	}
	return false
}
