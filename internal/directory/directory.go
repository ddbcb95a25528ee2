// Package directory knows every service and resolves every name of one. It does no I/O.
//
// A [Directory] is a function of a [Snapshot]. It has an [Entry] for each service, with its names, its [Life] and its
// kind. A client of the daemon builds the same directory from entries, with [New].
//
// A service has one stored name, which policies, modes and JSON use. A service of a Compose project also has a display
// name for people: shop/db for default/shop-db. [Directory.Find] accepts both, and the aliases that it lists.
//
// A mode or a trial announces a service, but never changes what a name means: such a service is found only if the name
// stands for nothing else, and its namespace hides no project.
package directory

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Life is the state of a service.
type Life string

// The states of a service.
const (
	Running     Life = "running"
	BetweenRuns Life = "between-runs" // it has run, and may run again
	Announced   Life = "announced"    // a file, a mode or a trial names it, and it has not run yet
	Gone        Life = "gone"         // it is not expected to run again, so lists and totals omit it
)

// Entry describes a service.
type Entry struct {
	Service identity.Service // the stored name
	Display string           // the name in text for people
	Project string           // its Compose project, Swarm stack or Nomad job
	Life    Life

	OnlyNamed bool // only a mode or a trial announces it, so its labels are unknown
	Job       bool // it runs from time to time, so a period without traffic says nothing about its needs
	Resolver  bool // it answers DNS queries; see [Resolvers]

	HostNetwork bool // it uses its node's network, so it counts as that node

	// These are its aliases.
	Application string   // NAMESPACE/NAME; see [Application]
	OtherNames  []string // see [identity.Workload.OtherNames]
	Workloads   []string // the names of its pods or containers
	Fronts      []string // the names of the Kubernetes Services that select it
	Sharers     []string // the spellings of the containers that use its network; see [SharerNames]
}

// Directory has the known services. It is not safe for concurrent use, and its entries must not be modified.
type Directory struct {
	view     *identity.View // nil if it was built from entries
	take     func() Snapshot
	snapshot Snapshot
	running  map[identity.Service]bool // see [Directory.runs]

	// The entries of a snapshot are built on first use, because most requests name a running service by its stored name.
	entries  []*Entry // sorted
	byName   map[identity.Service]*Entry
	scopes   map[string]*scope
	projects map[string]bool

	onlyProjects bool // there are projects, and no namespaces
}

// scope has the services to which the name of a namespace or project can refer.
type scope struct {
	ofNamespace, ofProject []*Entry
	inUse                  bool // the namespace has a service that is not gone, and that more than a mode or trial names
}

// New returns the directory of some entries. It derives the display names that are missing.
func New(entries []Entry) *Directory {
	d := &Directory{}
	d.index(entries)
	return d
}

func (d *Directory) index(entries []Entry) {
	d.entries = make([]*Entry, len(entries))
	d.byName = make(map[identity.Service]*Entry, len(entries))
	d.scopes = map[string]*scope{}
	for i := range entries {
		d.entries[i] = &entries[i]
		d.byName[entries[i].Service] = &entries[i]
	}
	slices.SortFunc(d.entries, func(a, b *Entry) int {
		return cmp.Or(strings.Compare(a.Service.Namespace, b.Service.Namespace), strings.Compare(a.Service.Name, b.Service.Name))
	})

	d.projects = map[string]bool{}
	for _, e := range d.entries {
		d.projects[e.Project] = true
	}
	inNamespace := func(e *Entry) bool { return !e.OnlyNamed && e.Service.Namespace != hostNamespace }
	inProject := func(e *Entry) bool { return e.Project != "" }
	d.onlyProjects = !slices.ContainsFunc(d.entries, inNamespace) && slices.ContainsFunc(d.entries, inProject)

	for _, e := range d.entries {
		if e.OnlyNamed && e.Project == "" {
			e.Project = projectInName(e.Service, d.projects)
		}
		if e.Display == "" {
			e.Display = displayName(e.Service, e.Project, d.known)
		}

		namespace := d.addScope(e.Service.Namespace)
		namespace.ofNamespace = append(namespace.ofNamespace, e)
		namespace.inUse = namespace.inUse || (!e.OnlyNamed && e.Life != Gone)
		if e.Project != "" {
			project := d.addScope(e.Project)
			project.ofProject = append(project.ofProject, e)
		}
	}

	// Earlier versions stored modes under the name of a project, where no service will ever be.
	for name, s := range d.scopes {
		for _, e := range s.ofNamespace {
			if e.OnlyNamed && name != hostNamespace && len(s.ofProject) > 0 && !s.inUse {
				e.Life = Gone
			}
		}
	}
}

func (d *Directory) addScope(name string) *scope {
	if d.scopes[name] == nil {
		d.scopes[name] = &scope{}
	}
	return d.scopes[name]
}

// load builds the entries of a snapshot.
func (d *Directory) load() {
	if d.byName == nil {
		d.snapshot = d.take()
		d.index(d.snapshot.entries())
	}
}

func (d *Directory) scope(name string) scope {
	d.load()
	if s := d.scopes[name]; s != nil {
		return *s
	}
	return scope{}
}

// All returns all services, including those that are gone, sorted by stored name.
func (d *Directory) All() []*Entry {
	d.load()
	return d.entries
}

// Lookup returns the service with a stored name, or nil.
func (d *Directory) Lookup(s identity.Service) *Entry {
	d.load()
	return d.byName[s]
}

// IsGone reports whether a service is gone.
func (d *Directory) IsGone(s identity.Service) bool {
	if d.byName == nil && d.runs(s) { // this spares building the entries
		return false
	}
	e := d.Lookup(s)
	return e != nil && e.Life == Gone
}

// runs reports whether the view has a running workload of a service.
func (d *Directory) runs(s identity.Service) bool {
	if d.running == nil {
		d.running = make(map[identity.Service]bool, len(d.view.Workloads))
		for _, w := range d.view.Workloads {
			if w.IsRunning() {
				d.running[w.Service] = true
			}
		}
	}
	return d.running[s]
}

// IsProject reports whether a name selects a project. A namespace that is in use takes precedence.
func (d *Directory) IsProject(name string) bool {
	s := d.scope(name)
	return len(s.ofProject) > 0 && !s.inUse
}

// In returns the services of a namespace or project, including those that are gone.
func (d *Directory) In(name string) []*Entry {
	if d.IsProject(name) {
		return d.scope(name).ofProject
	}
	return d.scope(name).ofNamespace
}

// Contains reports whether a namespace or project has a service, which need not be known.
func (d *Directory) Contains(name string, s identity.Service) bool {
	if !d.IsProject(name) {
		return s.Namespace == name
	}
	e := d.Lookup(s)
	return e != nil && e.Project == name
}

// ProjectFor returns the project of a service, or the one that it will belong to if it is not known yet, or "".
func (d *Directory) ProjectFor(s identity.Service) string {
	if e := d.Lookup(s); e != nil {
		return e.Project
	}
	return projectInName(s, d.projects)
}

// Display returns the display name for a stored NAMESPACE/NAME, which need not be known yet. It returns any other name
// unchanged.
func (d *Directory) Display(name string) string {
	namespace, base, _ := strings.Cut(name, "/")
	if namespace != hostNamespace {
		return name
	}
	s := identity.Service{Namespace: namespace, Name: base}
	if e := d.Lookup(s); e != nil {
		return e.Display
	}
	return displayName(s, projectInName(s, d.projects), d.known)
}

// known returns the project of a service, and whether more than a mode or a trial names it.
func (d *Directory) known(s identity.Service) (project string, exists bool) {
	if e := d.byName[s]; e != nil && !e.OnlyNamed {
		return e.Project, true
	}
	return "", false
}

// Names returns the stored names of some services.
func Names(entries []*Entry) []string {
	out := make([]string, len(entries))
	for i, e := range entries {
		out[i] = e.Service.String()
	}
	return out
}
