package identity

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Limits of an index. Objects that exceed them are rejected and counted. Local workloads (SourceCNI) are exempt,
// because the machine's capacity limits their number.
const (
	maxWorkloads = 200_000
	maxAddrs     = 64 // addresses of one workload
	maxServices  = 50_000
)

// Index tracks the current and recent owners of addresses. It is safe for concurrent use.
//
// Workloads are reported by ID, by sources of different strength (see [Source]). The inventory and
// the Kubernetes API describe a pod by namespace and name; CNI and gossip report an existing
// network namespace. Records with the same namespace/name are one workload unless they are on
// different nodes. The stronger record keeps its addresses and ID, and takes missing labels,
// namespace labels, service, ports and node from the weaker one. The weaker record is hidden and
// loses its addresses. When the stronger one is removed, those addresses have no owner until the
// weaker source reports a change.
//
// Each address has one owner: the strongest source that claims it, and among equal sources the
// latest. A claim that has lost to another stays lost unless it is repeated with a later Since, so
// a late DEL, a reordered event or a stale object changes nothing. The exception is a Pod object that
// the running daemon of its node contradicts; see [Index.SetLiveNodes].
type Index struct {
	node string
	now  func() time.Time

	mu         sync.RWMutex
	generation uint64
	refused    uint64                   // see Refused
	sequence   uint64                   // the number of accepted reports
	records    map[string]*record       // by ID
	counts     map[Source]int           // number of records, by source
	groups     map[spaceName][]*record  // by namespace and name
	claims     map[netip.Addr][]*record // all claims, including lost ones
	owners     map[netip.Addr]currentOwner
	past       formerOwners
	reused     map[netip.Addr]bool // addresses that a Service may still forward to on behalf of a former owner
	liveNodes  map[string]bool     // see SetLiveNodes
	interned   interned            // data that workloads share
	registry   *registry           // the known services, including those that have ended
	spaces     map[string]Labels   // namespace labels
	services   []KubeService
	nodeAddrs  []netip.Addr
	proxyAddrs []netip.Addr
	resolvers  []netip.Addr
	networks   map[string][]netip.Prefix
	podBlocks  []netip.Prefix
	nodes      map[string]NodeInfo
	labelOrder []string
	noBuiltIn  [2]bool              // whether the built-in rules for the node and for DNS are disabled
	partial    bool                 // see [View.Partial]
	view       atomic.Pointer[View] // the current view; nil if it must be rebuilt

	last       *View                // the latest view that was built
	pending    pending              // changes since the last view was built
	neighbours map[netip.Prefix]int // number of owned addresses in each neighbourhood of the last view

	resolverUsers    resolverUsers // resolvers of the workloads in the last view
	serviceTable     *serviceTable // index of the Services in the last view
	podRanges        *podRanges    // pod ranges of the last view
	servicesUnsorted bool          // services is not sorted by name, or has a duplicate name
}

type spaceName struct{ space, name string }

// NewIndex returns an empty index for a node.
func NewIndex(node string) *Index {
	return &Index{
		node:       node,
		now:        time.Now,
		records:    map[string]*record{},
		counts:     map[Source]int{},
		groups:     map[spaceName][]*record{},
		claims:     map[netip.Addr][]*record{},
		owners:     map[netip.Addr]currentOwner{},
		past:       newFormerOwners(),
		interned:   newInterned(),
		registry:   newRegistry(),
		spaces:     map[string]Labels{},
		services:   []KubeService{},
		nodeAddrs:  []netip.Addr{},
		resolvers:  []netip.Addr{},
		podBlocks:  []netip.Prefix{},
		networks:   map[string][]netip.Prefix{MetadataNetwork: metadataPrefixes},
		nodes:      map[string]NodeInfo{},
		proxyAddrs: []netip.Addr{},
	}
}

// Upsert adds or updates a workload, of which it keeps a copy, and reports whether anything
// changed. A workload that has ended has no Addrs. A zero Since means now.
//
// The call is ignored if a stronger source has reported the same ID, or if the index is full (see
// [Index.Refused]).
func (ix *Index) Upsert(w Workload) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	r := ix.records[w.ID]
	if r != nil {
		w.ID = r.reported.ID // reuse the string that the maps already have as a key
	}
	w = ix.normalLocked(w)
	switch {
	case r == nil:
		if len(ix.records) >= maxWorkloads && w.Source < SourceCNI {
			ix.refused++
			return false
		}
		r = &record{reported: &Workload{}}
		ix.records[w.ID] = r
	case w.Source < r.reported.Source, r.lastReported(&w):
		return false
	default:
		ix.ungroupLocked(r) // it is counted and grouped again below, because its source and name may change
	}
	ix.counts[w.Source]++
	ix.sequence++
	r.sequence = ix.sequence
	before := r.reported
	r.reported = &w
	r.namespaceLabels = w.NamespaceLabels
	r.hasResolvers = w.Resolvers != nil
	touched := ix.updateClaimsLocked(r, before)
	group := spaceName{w.Namespace, w.Name}
	ix.groups[group] = append(ix.groups[group], r)
	if old := (spaceName{before.Namespace, before.Name}); old != group {
		touched = append(touched, ix.mergeLocked(old)...)
	}
	touched = append(touched, ix.mergeLocked(group)...)
	ix.updateOwnersLocked(touched)
	ix.changedLocked()
	return true
}

// Withdraw removes a workload and releases the addresses that it still owns, unless a stronger source than src reported
// it. It reports whether the workload was removed.
func (ix *Index) Withdraw(id string, src Source) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	r := ix.records[id]
	if r == nil || src < r.reported.Source {
		return false
	}
	delete(ix.records, id)
	ix.pending.touch(id)
	ix.ungroupLocked(r)
	touched := r.claimed()
	for _, a := range touched {
		ix.unclaimLocked(r, a)
	}
	touched = append(touched, ix.mergeLocked(spaceName{r.reported.Namespace, r.reported.Name})...)
	ix.updateOwnersLocked(touched)
	ix.changedLocked()
	return true
}

// normalLocked returns a copy of a workload in canonical form. It counts a workload with too many addresses as refused.
func (ix *Index) normalLocked(w Workload) Workload {
	addrs := make([]netip.Addr, 0, len(w.Addrs))
	for _, a := range w.Addrs {
		a = Normal(a)
		foreign := w.Source == SourceGossip && a.IsLinkLocalUnicast() // a link-local address is valid only on its own node
		usable := a.IsValid() && !a.IsUnspecified() && !foreign
		if usable && !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
		}
	}
	if len(addrs) > maxAddrs {
		ix.refused++
		addrs = addrs[:maxAddrs]
	}
	slices.SortFunc(addrs, compareOwnAddrs)
	w.Addrs = addrs
	if strings.HasSuffix(w.ID, w.Name) {
		w.Name = w.ID[len(w.ID)-len(w.Name):] // share the memory of the ID
	}
	w.Namespace = intern(w.Namespace)
	w.Node = intern(w.Node)
	w.ClusterDomain = intern(w.ClusterDomain)
	w.OpenLookups = intern(w.OpenLookups)
	w.HostAliases = intern(w.HostAliases)
	w.Service = Service{intern(w.Service.Namespace), intern(w.Service.Name)}
	w.Labels = ix.interned.labelsOf(w.Labels)
	w.NamespaceLabels = ix.interned.labelsOf(w.NamespaceLabels)
	w.Ports = ix.interned.portsOf(w.Ports)
	w.HostPorts = slices.Clone(w.HostPorts)
	w.Resolvers = ix.interned.addrsOf(w.Resolvers)
	return w
}

// compareOwnAddrs sorts link-local addresses last, because a workload is displayed with its first
// address.
func compareOwnAddrs(a, b netip.Addr) int {
	switch local := a.IsLinkLocalUnicast(); {
	case local == b.IsLinkLocalUnicast():
		return a.Compare(b)
	case local:
		return 1
	}
	return -1
}

// ungroupLocked removes a record from its group and from the count of its source.
func (ix *Index) ungroupLocked(r *record) {
	ix.counts[r.reported.Source]--
	removeRecord(ix.groups, spaceName{r.reported.Namespace, r.reported.Name}, r)
}

// changedLocked starts a new generation and invalidates the current view.
func (ix *Index) changedLocked() {
	ix.generation++
	ix.view.Store(nil)
}

// Generation returns a counter that increases with each change. Views of the same generation are
// equal.
func (ix *Index) Generation() uint64 {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.generation
}

// IDs returns the IDs of the workloads that a source reported, in no particular order.
func (ix *Index) IDs(src Source) []string {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	var out []string
	for id, r := range ix.records {
		if r.reported.Source == src {
			out = append(out, id)
		}
	}
	return out
}

// Count returns the number of workloads that a source reported.
func (ix *Index) Count(src Source) int {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.counts[src]
}

// Fill returns the utilization, from 0 to 1, of the workload limit or the Service limit, whichever
// is higher.
func (ix *Index) Fill() float64 {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return max(float64(len(ix.records))/maxWorkloads, float64(len(ix.services))/maxServices)
}

// Refused returns the number of workloads, addresses and Services that exceeded a limit.
func (ix *Index) Refused() uint64 {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.refused
}

// Find returns the workload with the given namespace and name, as [View.Find] does.
func (ix *Index) Find(namespace, name string) *Workload { return ix.View().Find(namespace, name) }
