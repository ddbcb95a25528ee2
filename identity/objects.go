package identity

import (
	"maps"
	"reflect"
	"slices"
)

// SetServices replaces all Services. Services beyond the limit of 50,000 are dropped and counted. If this list and the
// previous one are both sorted by namespace and name, the next view updates only the Services that differ.
func (ix *Index) SetServices(services []KubeService) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if len(services) > maxServices {
		ix.refused += uint64(len(services) - maxServices)
		services = services[:maxServices]
	}
	clean := make([]KubeService, len(services))
	sorted := true
	for i, s := range services {
		clean[i] = s.normal()
		sorted = sorted && (i == 0 || compareNames(services[i-1].name(), s.name()) < 0)
	}
	ix.setServicesLocked(clean, sorted)
}

func (ix *Index) setServicesLocked(list []KubeService, sorted bool) {
	old := ix.services
	changed := set(ix, &ix.services, list)
	if !changed {
		return
	}
	if sorted && !ix.servicesUnsorted {
		ix.markDifferingLocked(old, list)
		ix.markDifferingLocked(list, old)
	} else {
		ix.pending.allServices = true
	}
	ix.servicesUnsorted = !sorted
}

// markDifferingLocked marks the Services of list as pending that are missing or different in other, which is sorted.
func (ix *Index) markDifferingLocked(list, other []KubeService) {
	for _, s := range list {
		if i, found := findService(other, s.name()); !found || !reflect.DeepEqual(s, other[i]) {
			mark(&ix.pending.services, s.name())
		}
	}
}

// SetService adds or replaces one Service, or removes it if s is nil. It sorts the Services by namespace and name.
func (ix *Index) SetService(name Service, s *KubeService) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.servicesUnsorted {
		list := slices.Clone(ix.services)
		slices.SortStableFunc(list, func(a, b KubeService) int { return compareNames(a.name(), b.name()) })
		list = slices.CompactFunc(list, func(a, b KubeService) bool { return a.name() == b.name() })
		ix.setServicesLocked(list, true)
	}
	// replacement takes the place of ix.services[from:to]. Each has one Service or none.
	var replacement []KubeService
	if s != nil {
		replacement = append(replacement, s.normal())
	}
	from, found := findService(ix.services, name)
	to := from
	if found {
		to++
	}
	if slices.EqualFunc(ix.services[from:to], replacement, func(a, b KubeService) bool { return reflect.DeepEqual(a, b) }) {
		return
	}
	if !found && len(ix.services) >= maxServices {
		ix.refused++
		return
	}
	ix.services = slices.Concat(ix.services[:from], replacement, ix.services[to:])
	mark(&ix.pending.services, name)
	ix.changedLocked()
}

// normal returns a copy in canonical form.
func (s KubeService) normal() KubeService {
	s.Selector = maps.Clone(s.Selector)
	s.Ports = slices.Clone(s.Ports)
	s.Addrs = normalAddrs(s.Addrs)
	s.ClusterIPs = normalAddrs(s.ClusterIPs)
	return s
}

// SetNodes replaces all Node objects, by name.
func (ix *Index) SetNodes(nodes map[string]NodeInfo) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for name := range ix.nodes {
		if _, stays := nodes[name]; !stays {
			ix.setNodeLocked(name, nil)
		}
	}
	for name, n := range nodes {
		ix.setNodeLocked(name, &n)
	}
}

// SetNodeInfo adds or replaces one node object, or removes it if n is nil.
func (ix *Index) SetNodeInfo(name string, n *NodeInfo) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.setNodeLocked(name, n)
}

func (ix *Index) setNodeLocked(name string, n *NodeInfo) {
	old, known := ix.nodes[name]
	if n != nil {
		n = &NodeInfo{
			Labels:    maps.Clone(n.Labels),
			Addrs:     normalAddrs(n.Addrs),
			Overlay:   normalAddrs(n.Overlay),
			Tunnel:    normalAddrs(n.Tunnel),
			PodRanges: normalPrefixes(n.PodRanges),
		}
	}
	if n == nil && !known {
		return
	}
	if n != nil && known && reflect.DeepEqual(old, *n) {
		return
	}
	if len(ix.pending.nodes) == 0 { // copy on write: the last view shares this map
		ix.nodes = maps.Clone(ix.nodes)
	}
	if n == nil {
		delete(ix.nodes, name)
	} else {
		ix.nodes[name] = *n
	}
	mark(&ix.pending.nodes, name)
	ix.changedLocked()
}

// mark adds a key to a set, allocating the set if it is nil.
func mark[K comparable](set *map[K]bool, key K) {
	if *set == nil {
		*set = map[K]bool{}
	}
	(*set)[key] = true
}
