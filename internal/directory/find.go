package directory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// Spelling is a way to name a service.
type Spelling uint8

// The spellings, in order of precedence.
const (
	ByName        Spelling = iota // the stored name, the display name or PROJECT/STORED-NAME; last of all, a name of another release
	ByWorkload                    // one of its pods or containers
	BySharer                      // a container that uses its network
	ByApplication                 // see [Application]
	ByFront                       // a Kubernetes Service that selects it
)

// Match is the meaning of a name.
type Match struct {
	Name     string // as it was given
	By       Spelling
	Services []*Entry // one, unless an application or a Kubernetes Service stands for several
}

// Find resolves NAMESPACE/NAME or PROJECT/NAME. The first [Spelling] that fits decides. Its errors are of type [*Error].
func (d *Directory) Find(name string) (Match, error) {
	s, err := identity.ParseService(name)
	if err != nil {
		return Match{}, d.unknown(name)
	}
	if e := d.stored(s); e != nil {
		return Match{Name: name, Services: []*Entry{e}}, nil
	}

	scope := d.scope(s.Namespace)
	inProject := storedNames(s.Namespace, s.Name)
	isDisplayed := func(e *Entry) bool { return e.Display == name }
	isStored := func(e *Entry) bool { return slices.Contains(inProject, e.Service.Name) }
	hasWorkload := func(e *Entry) bool { return slices.Contains(e.Workloads, s.Name) }
	for _, step := range []struct {
		by      Spelling
		among   []*Entry
		matches func(*Entry) bool
	}{
		{ByName, scope.ofProject, func(e *Entry) bool { return !e.OnlyNamed && isDisplayed(e) }},
		{ByName, scope.ofProject, func(e *Entry) bool { return !e.OnlyNamed && isStored(e) }},
		{ByWorkload, scope.ofNamespace, hasWorkload},
		{ByWorkload, scope.ofProject, hasWorkload},
		{BySharer, d.entries, func(e *Entry) bool { return slices.Contains(e.Sharers, name) }},
		{ByApplication, scope.ofNamespace, func(e *Entry) bool { return e.Application == name }},
		{ByFront, scope.ofNamespace, func(e *Entry) bool { return slices.Contains(e.Fronts, s.Name) }},
		{ByName, scope.ofNamespace, func(e *Entry) bool { return slices.Contains(e.OtherNames, s.Name) }},
	} {
		m := Match{Name: name, By: step.by}
		for _, e := range step.among {
			if step.matches(e) {
				m.Services = append(m.Services, e)
			}
		}

		// An alias stands for a service that is gone only if it stands for no other.
		isGone := func(e *Entry) bool { return e.Life == Gone }
		if current := slices.DeleteFunc(slices.Clone(m.Services), isGone); len(current) > 0 {
			m.Services = current
		}

		switch {
		case len(m.Services) > 1 && m.By < ByApplication:
			return Match{}, ambiguous(name, m.Services)
		case len(m.Services) > 0:
			return m, nil
		}
	}

	if d.Complete() {
		return d.Find(name)
	}
	if e := d.Lookup(d.Future(s)); e != nil && e.OnlyNamed {
		return Match{Name: name, Services: []*Entry{e}}, nil
	}
	return Match{}, d.unknown(name)
}

// stored returns the service with a stored name, unless only a mode or a trial names it.
func (d *Directory) stored(s identity.Service) *Entry {
	if d.byName == nil {
		if e := running(d.view, s); e != nil {
			return e
		}
	}
	if e := d.Lookup(s); e != nil && !e.OnlyNamed {
		return e
	}
	return nil
}

// One is like [Directory.Find] for a name that must stand for a single service.
func (d *Directory) One(name string) (Match, error) {
	m, err := d.Find(name)
	if err == nil {
		_, err = m.One()
	}
	return m, err
}

// One returns the service of a match, or an [*Error] if it has several.
func (m Match) One() (*Entry, error) {
	if len(m.Services) > 1 {
		return nil, ambiguous(m.Name, m.Services)
	}
	return m.Services[0], nil
}

// Future returns the stored name that a service will get if it is deployed as NAMESPACE/NAME or PROJECT/NAME. On a host
// that has projects and no namespaces, an unknown first part is a project too.
func (d *Directory) Future(s identity.Service) identity.Service {
	project := s.Namespace
	namespace, separator := hostNamespace, separators[0]
	switch {
	case project == hostNamespace:
		return s
	case d.IsProject(project):
		sibling := d.In(project)[0].Service
		namespace = sibling.Namespace
		if strings.HasPrefix(sibling.Name, project+"_") {
			separator = "_"
		}
	case !d.hasOnlyProjects():
		return s
	}
	return identity.Service{Namespace: namespace, Name: project + separator + strings.TrimPrefix(s.Name, project+separator)}
}

func (d *Directory) hasOnlyProjects() bool {
	d.load()
	return d.onlyProjects
}

// Sharing explains a match of the spelling [BySharer].
func (m Match) Sharing() string {
	return fmt.Sprintf("%s shares the network of %s, and therefore its rules and its mode", m.Name, m.Services[0].Display)
}

// HostNetworkNote explains what follows from [Entry.HostNetwork].
func (e *Entry) HostNetworkNote() string {
	node := identity.Node.String()
	if e.Service.Namespace == hostNamespace && e.Project != "" {
		node = Host
	}
	return fmt.Sprintf("%s uses the host network, so it counts as its %s: no policy or mode applies to it, and its calls are those of %[2]s",
		e.Display, node)
}

// Notes returns what the user should know about the meaning of a name.
func (m Match) Notes() (out []string) {
	if len(m.Services) != 1 {
		return nil
	}
	e := m.Services[0]
	if m.By == BySharer {
		out = append(out, m.Sharing())
	}
	switch {
	case e.HostNetwork:
		out = append(out, e.HostNetworkNote())
	case e.OnlyNamed:
		out = append(out, e.Display+" has not run yet, so only its name is known, and not its labels")
	case e.Life == Gone:
		out = append(out, e.Display+" is gone; it is treated as if it ran again with its last labels")
	}
	return out
}

// Error reports a name that stands for nothing, or for several services where one is needed.
type Error struct {
	Name       string
	Ambiguous  bool
	Candidates []string // the services that it stands for, or else those with a similar name
}

// maxCandidates limits the candidates that an error lists.
const maxCandidates = 10

func (e *Error) Error() string {
	if e.Ambiguous {
		return fmt.Sprintf("%s stands for several services; name one of %s", e.Name, count.List(e.Candidates, maxCandidates))
	}
	return fmt.Sprintf("service %s: not known; %s", e.Name, e.Hint())
}

// Hint returns the advice for a name that stands for nothing.
func (e *Error) Hint() string {
	// Output says "outside". As an argument, that would open a port to everyone once a service of this name is gone.
	if strings.HasSuffix(e.Name, "/outside") {
		return "for every outside address, write: world"
	}

	switch len(e.Candidates) {
	case 0:
		return "list services with: bulkhead mode"
	case 1:
		return "did you mean " + e.Candidates[0] + "?"
	}
	return "did you mean one of " + count.List(e.Candidates, maxCandidates) + "?"
}

func ambiguous(name string, services []*Entry) *Error {
	err := &Error{Name: name, Ambiguous: true}
	for _, e := range services {
		err.Candidates = append(err.Candidates, e.Display)
	}
	return err
}

// unknown lists the services that have the same name in another namespace or project, or else the most similar one.
func (d *Directory) unknown(name string) *Error {
	err := &Error{Name: name}
	base := name[strings.IndexByte(name, '/')+1:]
	displayed := map[string]string{} // by stored name and by display name
	var known []string
	for _, e := range d.All() {
		if e.Life == Gone {
			continue
		}
		if e.Service.Name == base || strings.HasSuffix(e.Display, "/"+base) {
			err.Candidates = append(err.Candidates, e.Display)
		}
		for _, spelling := range slices.Compact([]string{e.Display, e.Service.String()}) {
			displayed[spelling] = e.Display
			known = append(known, spelling)
		}
	}

	if len(err.Candidates) > 0 {
		return err
	}
	if like := nearest.Name(name, known); like != "" {
		err.Candidates = []string{displayed[like]}
	}
	return err
}
