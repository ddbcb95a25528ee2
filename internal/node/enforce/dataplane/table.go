package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// table has the workloads of this node. It is safe for concurrent use, and its zero value is empty.
type table struct {
	mu        sync.Mutex
	workloads map[string]*workload // by container ID
	byHost    map[int]*workload    // by ifindex of the host end of a veth
	sorted    []*workload          // by ID; nil after a change
}

func (t *table) insert(w *workload) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.workloads == nil {
		t.workloads = map[string]*workload{}
		t.byHost = map[int]*workload{}
	}
	t.workloads[w.id] = w
	t.sorted = nil
}

// setHostEnds replaces the interfaces by which workloadByIfindex finds a workload.
func (t *table) setHostEnds(w *workload, interfaces []store.Interface) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byHost, func(_ int, other *workload) bool { return other == w })
	for _, ifc := range interfaces {
		if ifc.HostIndex != 0 {
			t.byHost[ifc.HostIndex] = w
		}
	}
}

// delete removes a workload, unless another one has replaced it.
func (t *table) delete(w *workload) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.workloads[w.id] == w {
		delete(t.workloads, w.id)
		t.sorted = nil
	}
	maps.DeleteFunc(t.byHost, func(_ int, other *workload) bool { return other == w })
}

// byCookie finds the workload of a namespace.
func (t *table) byCookie(cookie uint64) *workload {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.workloads {
		if w.cookie == cookie {
			return w
		}
	}
	return nil
}

func (t *table) lookup(id string) *workload {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.workloads[id]
}

// Count returns the number of local workloads.
func (t *table) Count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.workloads)
}

// CheckLiveness returns the number of workloads, or blocks if the daemon hangs. It is the check of the liveness probe and
// of systemd's watchdog. It waits for no disk, kernel or peer, so that a daemon that is only slow passes.
func (t *table) CheckLiveness() int { return t.Count() }

// all returns the workloads sorted by ID.
func (t *table) all() []*workload {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sorted == nil {
		t.sorted = slices.SortedFunc(maps.Values(t.workloads), func(a, b *workload) int { return cmp.Compare(a.id, b.id) })
	}
	return slices.Clone(t.sorted)
}

// find returns the workload with this ID or display name, or nil.
func (t *table) find(name string) *workload {
	for _, w := range t.all() {
		if w.id == name || w.String() == name {
			return w
		}
	}
	return nil
}

// ofPeer returns the local workload that a peer stands for, or nil.
func (t *table) ofPeer(p identity.Peer) *workload {
	if p.Kind != identity.Pod || p.Workload == nil {
		return nil
	}
	return t.lookup(p.Workload.ID)
}

// workloadByIfindex returns the workload whose veth has its host's end at ifindex.
func (t *table) workloadByIfindex(ifindex int) *workload {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byHost[ifindex]
}
