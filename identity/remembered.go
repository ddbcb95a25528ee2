package identity

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

const (
	// maxRemembered limits the remembered services. Those without a workload are evicted first, oldest first.
	maxRemembered = 65_536
	// rememberEvery is how often Remembered.Last is refreshed for a running service.
	rememberEvery = time.Hour
	// pastWindow is how long after its end a service is still expected to run again. It covers
	// monthly jobs.
	pastWindow = 40 * 24 * time.Hour
)

// Remembered describes a service, whether or not it has a running workload.
type Remembered struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	Labels    Labels    `json:"labels,omitempty"` // the labels that all its workloads share
	Last      time.Time `json:"last"`             // approximately when a workload was last reported

	ServiceAccount Account      `json:"serviceAccount,omitzero"` // of its latest workload that had one
	Resolvers      []netip.Addr `json:"resolvers,omitempty"`     // of its latest workload that had any; nil if they are not known

	Varying     []string  `json:"varying,omitempty"`    // the sorted keys of the labels that differed between its workloads
	LabelsSince time.Time `json:"labelsSince,omitzero"` // the start of the workload that last changed Labels
	Runs        bool      `json:"runs,omitempty"`       // its workloads are runs, as those of a Job or a workflow are
	Successor   string    `json:"successor,omitempty"`  // the service of its later runs; see [Index.KeptService]
	Unmerged    bool      `json:"unmerged,omitempty"`   // first stored after v0.5.0; see [Workload.MergedService]
	OtherNames  []string  `json:"otherNames,omitempty"` // of its latest workloads; see [Workload.OtherNames]

	// An export describes a stateful set, so that another cluster can allow its members to reach each other before they run.
	Stateful  bool            `json:"stateful,omitempty"`
	Declared  []ContainerPort `json:"declared,omitempty"` // see [View.DeclaredPorts]
	Listening []ContainerPort `json:"listening,omitempty"`

	template uint64    // the key in registry.byTemplate
	first    time.Time // see First
}

// First returns approximately when the first workload of the service appeared. It is zero if the service was restored from
// the store.
func (r *Remembered) First() time.Time { return r.first }

// Service returns the service's name.
func (r *Remembered) Service() Service { return Service{r.Namespace, r.Name} }

// Application returns the application that the service belongs to, which is named by the first
// label of [DefaultLabelOrder] that is set. It is zero if there is no such label. The versions of a
// program and the components of a chart may have the same application.
func (r *Remembered) Application() Service { return application(r.Namespace, r.Labels) }

// Application returns the application of the workload's service.
func (w *Workload) Application() Service { return application(w.Namespace, w.Labels) }

func application(ns string, l Labels) Service {
	for _, key := range DefaultLabelOrder {
		if v := l[key]; v != "" && !naming.IsInherited(l, key) {
			return serviceNamed(ns, v)
		}
	}
	return Service{}
}

// Changed returns the remembered services that changed or were forgotten since the last call, for storing.
func (ix *Index) Changed() (changed []Remembered, forgotten []Service) {
	m := ix.registry
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.dirty {
		if r := m.spaces[s.Namespace][s.Name]; r != nil {
			changed = append(changed, *r)
		} else {
			forgotten = append(forgotten, s)
		}
	}
	clear(m.dirty)
	return changed, forgotten
}

// Redo takes a result of [Index.Changed] that could not be stored, so that the next call of Changed
// returns it again.
func (ix *Index) Redo(changed []Remembered, forgotten []Service) {
	ix.registry.mu.Lock()
	defer ix.registry.mu.Unlock()
	for i := range changed {
		ix.registry.dirty[changed[i].Service()] = true
	}
	for _, s := range forgotten {
		ix.registry.dirty[s] = true
	}
}

// Remember restores stored services.
func (ix *Index) Remember(list []Remembered) {
	for i := range list {
		if r := &list[i]; ix.registry.of(r.Service()) == nil {
			r.findSuccessor()
			ix.registry.put(r, func() map[Service]bool { return nil })
		}
	}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.restoreKeptLocked()
	if len(ix.services) > 0 { // rebuild the Services, because EmptyPort.Remembered depends on these labels
		ix.pending.allServices = true
		ix.changedLocked()
	}
	ix.registry.mu.Lock()
	defer ix.registry.mu.Unlock()
	clear(ix.registry.dirty) // the services come from the store, so they need not be stored again
}

// Hear adds a service that another node remembers, unless it is known already. The description of a stateful set is
// added to a known service too.
func (ix *Index) Hear(r Remembered) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if known := ix.registry.of(r.Service()); known == nil {
		r.Unmerged, r.first = true, r.LabelsSince
		r.findSuccessor()
		ix.registry.put(&r, ix.living)
	} else if r.Stateful {
		next := *known
		next.Stateful = true
		next.Declared = r.Declared
		next.Listening = r.Listening
		ix.registry.put(&next, ix.living)
	}
}

// living returns the services that have a workload. The caller must hold ix.mu.
func (ix *Index) living() map[Service]bool {
	out := make(map[Service]bool, len(ix.records))
	for _, r := range ix.records {
		if r.published != nil {
			out[r.published.Service] = true
		}
	}
	return out
}

// Remembered returns the description of a service, even if it has no running workload, or nil.
func (ix *Index) Remembered(s Service) *Remembered { return ix.registry.of(s) }

// Remembered is like [Index.Remembered]. It returns the index's current data, which may be newer than the view.
func (v *View) Remembered(s Service) *Remembered {
	if v.registry == nil {
		return nil
	}
	return v.registry.of(s)
}

// Services returns all remembered services, in no particular order.
func (ix *Index) Services() []*Remembered { return ix.registry.all() }

// AllRemembered is like [Index.Services]. It returns the index's current data, which may be newer than the view.
func (v *View) AllRemembered() []*Remembered {
	if v.registry == nil {
		return nil
	}
	return v.registry.all()
}

func (m *registry) all() []*Remembered {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := make([]*Remembered, 0, m.size)
	for _, space := range m.spaces {
		out = slices.AppendSeq(out, maps.Values(space))
	}
	return out
}

// Past returns a stand-in for each service that ran recently but does not run now, such as a job
// between runs. The result is sorted.
func (v *View) Past(now time.Time) []*Workload {
	if v.registry == nil {
		return nil
	}
	living := map[Service]bool{}
	for _, w := range v.Workloads {
		living[w.Service] = true
	}
	v.registry.mu.RLock()
	var gone []Service
	for _, space := range v.registry.spaces {
		for _, r := range space {
			if !living[r.Service()] && now.Sub(r.Last) < pastWindow {
				gone = append(gone, r.Service())
			}
		}
	}
	v.registry.mu.RUnlock()
	slices.SortFunc(gone, func(a, b Service) int { return strings.Compare(a.String(), b.String()) })
	var out []*Workload
	for _, s := range gone {
		if w := v.StandIn(s); w != nil { // nil if the service was forgotten in the meantime
			out = append(out, w)
		}
	}
	return out
}

// StandIn returns a workload without addresses that has the remembered labels of a service, or nil
// if the service is unknown.
func (v *View) StandIn(s Service) *Workload {
	r := v.Remembered(s)
	if r == nil {
		return nil
	}
	w := r.standIn()
	w.NamespaceLabels = Labels{metadataName: s.Namespace}
	if others := v.In(s.Namespace); len(others) > 0 {
		w.NamespaceLabels = others[0].NamespaceLabels
	}
	return w
}

func (r *Remembered) standIn() *Workload {
	return &Workload{
		ID:             "stand-in:" + r.Service().String(),
		Namespace:      r.Namespace,
		Name:           r.Name,
		Service:        r.Service(),
		ServiceAccount: r.ServiceAccount,
		Labels:         r.Labels,
		Resolvers:      r.Resolvers,
		others:         r.otherNames(),
	}
}

// NativeLabels is like [Workload.NativeLabels] for the labels that the service's workloads share.
func (r *Remembered) NativeLabels() Labels { return r.standIn().NativeLabels() }
