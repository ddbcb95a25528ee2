package identity

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// registry holds the services that an index has seen, up to a limit.
type registry struct {
	mu         sync.RWMutex
	spaces     map[string]map[string]*Remembered // by namespace and name; the values are immutable
	owned      sync.Map                          // set of the services that have a controller
	byTemplate map[uint64][]Service              // see [Index.Twins]
	byStem     map[Service][]Service             // see [View.RunOf]
	size       int
	evictAt    int              // the size above which services are evicted
	dirty      map[Service]bool // changed since the last call of Changed
}

func newRegistry() *registry {
	return &registry{
		spaces:     map[string]map[string]*Remembered{},
		dirty:      map[Service]bool{},
		evictAt:    maxRemembered,
		byTemplate: map[uint64][]Service{},
		byStem:     map[Service][]Service{},
	}
}

func (m *registry) of(s Service) *Remembered {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.spaces[s.Namespace][s.Name]
}

// in lists the services of a namespace, sorted by name.
func (m *registry) in(namespace string) []*Remembered {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.SortedFunc(maps.Values(m.spaces[namespace]), func(a, b *Remembered) int { return strings.Compare(a.Name, b.Name) })
}

// sighting is a workload that is being published.
type sighting struct {
	*Workload
	before    Labels // the labels with which it was last published, if that was in the same service
	successor string // see Remembered.Successor
}

// note records a workload's service. living returns the services that have a workload.
func (m *registry) note(w sighting, now time.Time, living func() map[Service]bool) {
	if w.HostNetwork || w.Service.Name == "" {
		return // selectors never match host-network workloads
	}
	m.noteOwner(w.Workload)
	old := m.of(w.Service)
	next := Remembered{Namespace: w.Service.Namespace, Name: w.Service.Name, Unmerged: true}
	if old != nil {
		next = *old
	}
	if next.LabelsSince.IsZero() || now.Sub(next.Last) >= pastWindow { // at most its name is known, or it has been gone for long
		next.first = cmp.Or(w.Since, now) // a pod has no start until a node has accepted it
	}
	next.learnLabels(w.Workload, w.before, now)
	next.learnOtherNames(w.Workload)
	next.ServiceAccount = cmp.Or(w.ServiceAccount, next.ServiceAccount)
	if len(w.Resolvers) > 0 {
		next.Resolvers = w.Resolvers
	}
	next.Successor = cmp.Or(w.successor, next.Successor)
	if next.Successor != "" && !w.isLaunched() {
		if merged, ok := w.MergedService(); ok && merged.Name == next.Successor {
			next.Successor = "" // v0.5.0 took the workload for a run
		}
	}
	staysMerged := next.Runs && !next.Unmerged && !next.hasController() // see keptMergedService
	next.Runs = staysMerged || w.isRun()
	if old == nil || !next.sameFacts(old) || now.Sub(old.Last) >= rememberEvery {
		changed := next // the copy keeps next from escaping to the heap if nothing changed
		changed.Last = now
		m.put(&changed, living)
	}
}

func (r *Remembered) sameFacts(o *Remembered) bool {
	return r.ServiceAccount == o.ServiceAccount &&
		r.Successor == o.Successor &&
		r.Runs == o.Runs &&
		slices.Equal(r.OtherNames, o.OtherNames) &&
		slices.Equal(r.Resolvers, o.Resolvers) &&
		r.LabelsSince.Equal(o.LabelsSince) &&
		slices.Equal(r.Varying, o.Varying) &&
		maps.Equal(r.Labels, o.Labels)
}

func (m *registry) put(r *Remembered, living func() map[Service]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	space := m.spaces[r.Namespace]
	if space == nil {
		space = map[string]*Remembered{}
		m.spaces[r.Namespace] = space
	}
	if old := space[r.Name]; old == nil {
		m.size++
	} else {
		m.unindexTemplateLocked(old)
		m.unindexStemLocked(old)
	}
	m.indexTemplateLocked(r)
	m.indexStemLocked(r)
	space[r.Name] = r
	m.dirty[r.Service()] = true
	if m.size > m.evictAt {
		m.evictLocked(living())
	}
}

// evictLocked evicts a tenth of the services, so that eviction is infrequent.
func (m *registry) evictLocked(living map[Service]bool) {
	var gone []*Remembered
	for _, space := range m.spaces {
		for _, r := range space {
			if !living[r.Service()] {
				gone = append(gone, r)
			}
		}
	}
	slices.SortFunc(gone, func(a, b *Remembered) int { return a.Last.Compare(b.Last) })
	for _, r := range gone[:min(len(gone), maxRemembered/10)] {
		m.deleteLocked(r.Service())
	}
	m.evictAt = max(maxRemembered, m.size+maxRemembered/10) // running services cannot be evicted, but maxWorkloads limits their number
}
