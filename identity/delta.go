package identity

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
)

// Limits of the change log of a view.
const (
	maxLogSteps   = 256    // number of steps, each from one view to the next
	maxLogChanges = 16_384 // total number of changed workloads, Services and addresses in those steps
)

// Delta is the difference between two views of one [Index].
type Delta struct {
	Changes []Change // changed workloads, sorted by ID
	// Interim lists the individual changes of workloads that changed more than once. A consumer needs them if it may
	// have seen an intermediate view.
	Interim []Change
	VIPs    []VIPKey // Service ports whose backends changed, sorted
	// EmptyPorts are the Service ports that lost their last ready backend or gained their first.
	// Each entry describes the port in its empty state.
	EmptyPorts []*EmptyPort
	// Services are the Service objects that were added, modified or deleted. VIPs includes all of their old and new
	// ports.
	Services []Service
	// Backends are the old and new backends of the changed Services, and of Services whose address
	// was added to or removed from this node's interfaces. The list may contain duplicates.
	Backends []*Workload
	// Hosts are the old and new addresses of the nodes whose addresses or labels changed. The list
	// may contain duplicates.
	Hosts []netip.Addr
	// OwnNode is set if the addresses of this node changed. World is set if [View.World] changed,
	// and Cluster if [View.Cluster] or [View.PodRanges] changed.
	OwnNode, World, Cluster bool
	// Neighbourhoods is set if [View.Neighbourhoods] changed.
	Neighbourhoods bool
	// Whole is set if resolvers, networks, pod blocks or the API server changed, or if there were too many changes.
	// Results for the earlier view are then invalid, and the other fields are empty.
	Whole bool
}

// Empty reports whether the views are equivalent.
func (d Delta) Empty() bool { return !d.Whole && !d.World && !d.Cluster && d.size()+len(d.VIPs) == 0 }

func (d Delta) size() int {
	return len(d.Changes) + len(d.Interim) + len(d.Services) + len(d.Backends) + len(d.Hosts)
}

// step is the change from one view to the next.
type step struct {
	from uint64 // generation of the earlier view
	Delta
}

// changeLog lists the most recent steps that led to a view.
type changeLog struct {
	steps []step // consecutive, oldest first
	*sinceCache
}

// sinceCache caches the last result of [View.Since], which is called with the same generation for every workload of a node.
type sinceCache struct {
	mu    sync.Mutex
	since uint64
	known bool
	delta Delta
}

// extend returns the change log of the next view.
func (n changeLog) extend(s step) changeLog {
	if s.Whole || s.size() > maxLogChanges {
		s.Delta = Delta{Whole: true}
	}
	steps := append(n.steps, s) // a view has only one successor, so appending in place is safe
	total := 0
	for i, step := range slices.Backward(steps) {
		total += step.size()
		if total > maxLogChanges || len(steps)-i > maxLogSteps {
			steps = steps[i+1:]
			break
		}
	}
	return changeLog{steps, &sinceCache{}}
}

// Since returns the changes since an earlier generation of the same index.
func (v *View) Since(generation uint64) Delta {
	if generation == v.Generation {
		return Delta{}
	}
	if v.changeLog.sinceCache == nil { // the view has no change log
		return Delta{Whole: true}
	}
	cache := v.changeLog.sinceCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if !cache.known || cache.since != generation {
		cache.since = generation
		cache.known = true
		cache.delta = joinSteps(v.changeLog.steps, generation)
	}
	return cache.delta
}

// joinSteps combines all steps since generation from into one delta.
func joinSteps(steps []step, from uint64) Delta {
	i := slices.IndexFunc(steps, func(s step) bool { return s.from == from })
	if i < 0 {
		return Delta{Whole: true}
	}
	steps = steps[i:]
	if len(steps) == 1 {
		return steps[0].Delta
	}
	first := map[string]Change{} // the first and the last change of each workload, by ID
	last := map[string]Change{}
	var d Delta
	vips := map[VIPKey]bool{}
	for _, s := range steps {
		if s.Whole {
			return Delta{Whole: true}
		}
		for _, c := range s.Changes {
			id := c.id()
			if _, known := first[id]; !known {
				first[id] = c
			} else {
				d.Interim = append(d.Interim, c)
			}
			last[id] = c
		}
		d.EmptyPorts = append(d.EmptyPorts, s.EmptyPorts...)
		d.Services = append(d.Services, s.Services...)
		d.Backends = append(d.Backends, s.Backends...)
		d.Hosts = append(d.Hosts, s.Hosts...)
		d.OwnNode = d.OwnNode || s.OwnNode
		d.World = d.World || s.World
		d.Cluster = d.Cluster || s.Cluster
		d.Neighbourhoods = d.Neighbourhoods || s.Neighbourhoods
		for _, key := range s.VIPs {
			vips[key] = true
		}
	}
	for id, c := range first {
		if c != last[id] { // the workload changed again, and Interim has only its later changes so far
			d.Interim = append(d.Interim, c)
		}
		c.After = last[id].After
		if c.Before != c.After {
			d.Changes = append(d.Changes, c)
		}
	}
	slices.SortFunc(d.Changes, compareChanges)
	d.VIPs = slices.SortedFunc(maps.Keys(vips), compareVIPs)
	return d
}
