package directory

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// GoneAfter is how long a service may neither run nor have traffic before it is gone. It covers a monthly job.
const GoneAfter = 40 * 24 * time.Hour

// Snapshot is what a directory is built from. Only View is required.
type Snapshot struct {
	View     *identity.View
	Queried  []identity.Service  // they have received DNS queries
	Named    []identity.Service  // by a mode or a trial
	CronJobs []identity.Workload // one for each
	OnHost   []identity.Workload // the running containers in this node's network that View lacks
	Sharers  map[string][]string // by the ID of the workload whose network they use; see [SharerNames]
	Activity *Activity           // without it, no service is gone

	// AskSharers returns further Sharers, which are costly to find. It may be nil. See [Directory.Complete].
	AskSharers func() map[string][]string
}

// Activity has the facts that decide whether a stopped service is gone.
type Activity struct {
	Now time.Time
	// LastCalls has, for each service with an edge, when one was last used or decided.
	LastCalls map[identity.Service]time.Time

	// The remaining functions may be nil.

	Forgotten      func(identity.Service) bool   // the user has removed its edges
	LacksNamespace func(name string) bool        // the namespace was deleted
	HasPolicy      func(*identity.Workload) bool // a policy selects it by a label
}

// Of returns the directory of a snapshot.
func Of(s Snapshot) *Directory { return Lazy(s.View, func() Snapshot { return s }) }

// Lazy is like [Of] for a snapshot of a view that is costly to take. It calls take at most once, and not at all to find
// a running service by its stored name.
func Lazy(view *identity.View, take func() Snapshot) *Directory {
	return &Directory{view: view, take: take}
}

// OfView returns the directory of the services that a view knows.
func OfView(view *identity.View) *Directory { return Of(Snapshot{View: view}) }

// Complete adds the aliases that are costly to find, and reports whether there were any. [Directory.Find] calls it
// before it gives up on a name.
func (d *Directory) Complete() (added bool) {
	d.load()
	ask := d.snapshot.AskSharers
	if ask == nil {
		return false
	}
	d.snapshot.AskSharers = nil
	for id, names := range ask() {
		if e := d.byName[d.view.Workload(id).Service]; e != nil {
			e.Sharers = append(e.Sharers, names...)
			added = true
		}
	}
	return added
}

// View returns the view of the snapshot.
func (d *Directory) View() *identity.View { return d.view }

// running returns the names of a service that runs, or nil. It visits only one namespace.
func running(view *identity.View, service identity.Service) *Entry {
	for _, w := range view.In(service.Namespace) {
		if w.Service == service && w.IsRunning() {
			return &Entry{Service: service, Display: DisplayName(view, service), Project: Project(w.Labels), Life: Running,
				HostNetwork: w.HostNetwork}
		}
	}
	return nil
}

// facts are what a snapshot says about one service.
type facts struct {
	Entry
	remembered *identity.Remembered
	cronJob    bool
	named      bool
}

func (s *Snapshot) entries() []Entry {
	var lastCalls map[identity.Service]time.Time
	if s.Activity != nil {
		lastCalls = s.Activity.LastCalls
	}
	all := s.gather(lastCalls)
	resolvers := Resolvers(s.View, s.Queried)

	out := make([]Entry, 0, len(all))
	for service, f := range all {
		lastCall, called := lastCalls[service]
		switch {
		case f.Life != "":
		case f.remembered != nil || called:
			f.Life = BetweenRuns
			f.Job = !hasController(f.remembered) // a container that a timer starts has no label that says so
			if s.isGone(f, lastCall, called) {
				f.Life = Gone
				f.Job = false
			}
		default:
			f.Life = Announced
			f.OnlyNamed = !f.cronJob
		}

		// A job that is overdue may be a yearly one, so only the user's word ends it.
		f.Job = f.Job || f.cronJob || (isJob(f.remembered) && !(f.Life == Gone && s.isRemoved(service, called)))
		f.Resolver = resolvers[service] != nil
		out = append(out, f.Entry)
	}
	return out
}

// gather collects the services of all sources. Only those with a workload have a Life afterwards.
func (s *Snapshot) gather(lastCalls map[identity.Service]time.Time) map[identity.Service]*facts {
	view := s.View
	remembered := view.AllRemembered()
	all := make(map[identity.Service]*facts, len(remembered))
	of := func(service identity.Service) *facts {
		if all[service] == nil {
			all[service] = &facts{Entry: Entry{Service: service}}
		}
		return all[service]
	}

	for _, r := range remembered {
		f := of(r.Service())
		f.remembered = r
		f.OtherNames = r.OtherNames
		f.Project = Project(r.Labels)
		f.Application = Application(view, r.Service())
	}
	for _, w := range view.Workloads {
		if w.Service.Name != "" {
			of(w.Service).add(w, s.Sharers[w.ID])
		}
	}
	for i := range s.OnHost {
		if f := of(s.OnHost[i].Service); f.Life != Running || f.HostNetwork {
			f.add(&s.OnHost[i], nil)
		}
	}
	addFronts(view, all)

	for _, job := range s.CronJobs {
		of(job.Service).cronJob = true
	}
	for _, service := range s.Named {
		of(service).named = true
	}
	for service := range lastCalls {
		of(service)
	}
	return all
}

func (f *facts) add(w *identity.Workload, sharers []string) {
	f.HostNetwork = w.HostNetwork && (f.HostNetwork || len(f.Workloads) == 0)
	f.Workloads = append(f.Workloads, w.Name)
	f.Sharers = append(f.Sharers, sharers...)
	if f.remembered == nil { // as on the host's network
		f.Project = Project(w.Labels)
	}

	switch {
	case w.IsRunning():
		f.Life = Running
	case f.Life != "":
	case w.Source == identity.SourceInventory:
		f.Life = Announced
	default:
		f.Life = BetweenRuns
	}
}

// addFronts adds the Kubernetes Services that select a workload of each service, or else its remembered labels.
func addFronts(view *identity.View, all map[identity.Service]*facts) {
	type label struct{ namespace, key, value string }
	uses := map[label]int{}
	for _, front := range view.Services {
		for key, value := range front.Selector {
			uses[label{front.Namespace, key, value}]++
		}
	}

	// A workload has every label of a selector that matches it, so a Service is indexed by its rarest one.
	byLabel := map[label][]*identity.KubeService{}
	for i, front := range view.Services {
		var rarest label
		for key, value := range front.Selector {
			if l := (label{front.Namespace, key, value}); rarest.key == "" || uses[l] < uses[rarest] {
				rarest = l
			}
		}
		byLabel[rarest] = append(byLabel[rarest], &view.Services[i])
	}
	if len(byLabel) == 0 {
		return
	}

	add := func(f *facts, w *identity.Workload) {
		for key, value := range w.Labels {
			for _, front := range byLabel[label{w.Namespace, key, value}] {
				if front.Selects(w) {
					f.Fronts = ordered.Union(f.Fronts, []string{front.Name})
				}
			}
		}
	}
	for _, w := range view.Workloads {
		if f := all[w.Service]; f != nil {
			add(f, w)
		}
	}
	for service, f := range all {
		if f.Life == "" && f.remembered != nil {
			add(f, &identity.Workload{Namespace: service.Namespace, Labels: f.remembered.Labels})
		}
	}
}

// isGone reports whether a service without workloads is not expected to run again.
func (s *Snapshot) isGone(f *facts, lastCall time.Time, called bool) bool {
	h := s.Activity
	if h == nil || f.cronJob {
		return false
	}
	last := lastCall
	if f.remembered != nil {
		last = ordered.Later(last, f.remembered.Last)
	}
	if s.isRemoved(f.Service, called) || (!last.IsZero() && h.Now.Sub(last) > GoneAfter) {
		return true
	}

	// Nothing refers to it, as to most containers that are removed when they end.
	inUse := called || f.named || isJob(f.remembered)
	if w := s.View.StandIn(f.Service); !inUse && w != nil && h.HasPolicy != nil {
		inUse = h.HasPolicy(w)
	}
	return !inUse
}

// isRemoved reports whether the user has forgotten a service, or deleted its namespace.
func (s *Snapshot) isRemoved(service identity.Service, called bool) bool {
	h := s.Activity
	forgotten := !called && h.Forgotten != nil && h.Forgotten(service)
	return forgotten || (h.LacksNamespace != nil && h.LacksNamespace(service.Namespace))
}
