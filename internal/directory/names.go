package directory

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// ContainerLabel lets policies select a container that has no label for its application.
const ContainerLabel = identity.ContainerLabel

// hostNamespace is the namespace of the containers of an engine that has no namespaces.
const hostNamespace = "default"

// separators can stand between the project and the rest of a stored name: the usual one, that of
// [identity.QualifiedLabel], and that of Swarm.
var separators = []string{"-", ".", "_"}

// Project returns the Compose project, Swarm stack or Nomad job that labels name, or "".
func Project(l identity.Labels) string { return naming.Project(l) }

// ProjectOf returns the project of a service that has run, or "".
func ProjectOf(view *identity.View, s identity.Service) string {
	if r := view.Remembered(s); r != nil {
		return Project(r.Labels)
	}
	return ""
}

// projectInName returns the longest of some projects with which the name of a service begins, or "".
func projectInName(s identity.Service, projects map[string]bool) string {
	for end := len(s.Name) - 2; end > 0 && s.Namespace == hostNamespace; end-- {
		if slices.Contains(separators, s.Name[end:end+1]) && projects[s.Name[:end]] {
			return s.Name[:end]
		}
	}
	return ""
}

// storedNames returns the names under which a service of a project can be stored, the usual one first.
func storedNames(project, name string) (out []string) {
	for _, separator := range separators {
		out = append(out, project+separator+name)
	}
	return append(out, name)
}

// IsNamed reports whether a stored name is one that PROJECT/NAME gets.
func IsNamed(s identity.Service, project, name string) bool {
	return s.Name != name && slices.Contains(storedNames(project, name), s.Name)
}

// shortName returns the name of a service within its project.
func shortName(project, stored string) string {
	for _, separator := range separators {
		if name, found := strings.CutPrefix(stored, project+separator); found && name != "" {
			return name
		}
	}
	return stored
}

// DisplayName is [Entry.Display] of a service that has run. It needs no directory, so its cost is constant.
func DisplayName(view *identity.View, s identity.Service) string {
	return displayName(s, ProjectOf(view, s), func(other identity.Service) (string, bool) {
		return ProjectOf(view, other), view.Remembered(other) != nil
	})
}

// displayName returns PROJECT/NAME, or the stored name if that would stand for another service.
func displayName(s identity.Service, project string, known func(identity.Service) (project string, exists bool)) string {
	if project == "" || project == hostNamespace || s.Namespace != hostNamespace || strings.Contains(project, "/") {
		return s.String()
	}

	display := identity.Service{Namespace: project, Name: shortName(project, s.Name)}
	if _, taken := known(display); taken {
		return s.String()
	}
	for _, name := range storedNames(project, display.Name) {
		if name == s.Name {
			break
		}
		if other, _ := known(identity.Service{Namespace: s.Namespace, Name: name}); other == project {
			return s.String()
		}
	}
	return display.String()
}

// Application returns the application that also refers to a service, as NAMESPACE/NAME, or "".
//
// A service is named after its owner, such as the Deployment reviews-v2. Earlier versions named it after its
// application label, such as app=reviews, and scripts and policy tests still use those names. An application refers to
// all services with that label, unless a service has the name itself.
func Application(view *identity.View, s identity.Service) string {
	r := view.Remembered(s)
	if r == nil {
		return ""
	}
	app := r.Application()
	if app.Name == "" || view.Remembered(app) != nil {
		return ""
	}
	return app.String()
}

// SharerNames returns the spellings of a container that uses the network of another: those that it would have with a
// network of its own.
func SharerNames(container string, l identity.Labels) []string {
	service := identity.ServiceOfPod(hostNamespace, container, identity.Owner{}, l, nil)
	out := []string{hostNamespace + "/" + container, service.String()}
	if project := Project(l); project != "" {
		out = append(out, project+"/"+container, project+"/"+service.Name, project+"/"+shortName(project, service.Name))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Selects reports whether a stored name or an application selects an end of a connection. An empty name selects all
// ends. It needs no directory, so a stream can apply it to services that start later.
func Selects(view *identity.View, name, end string) bool {
	if name == "" || name == end {
		return true
	}
	s, err := identity.ParseService(end)
	return err == nil && Application(view, s) == name
}
