// Package relocate maps what was learned in one environment to another: policies ([Map.Policies]) and edges
// ([Map.Edges]). An environment is a set of namespaces, or of Compose projects, Swarm stacks or Nomad jobs. Services
// outside it are shared by both environments. The package does no I/O.
package relocate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Map gives the new name of each namespace or project. The key "" stands for the only one in the input.
type Map map[string]string

// Parse reads arguments of the form FROM=TO.
func Parse(pairs []string) (Map, error) {
	m := Map{}
	for _, pair := range pairs {
		from, to, _ := strings.Cut(pair, "=")
		if from == "" || to == "" {
			return nil, fmt.Errorf("%q: want FROM=TO, such as staging=production", pair)
		}
		if m[from] != "" {
			return nil, fmt.Errorf("%s is mapped twice", from)
		}
		m[from] = to
	}
	return m, nil
}

// mapper is a Map whose sources are known to be namespaces or projects.
type mapper struct{ namespaces, projects Map }

// places collects the namespaces and projects of an input.
type places struct {
	namespaces, projects map[string]bool
	homes                map[string]bool // the project of each item, or else its namespace
}

func newPlaces() places {
	return places{namespaces: map[string]bool{}, projects: map[string]bool{}, homes: map[string]bool{}}
}

func (p places) add(namespace, project string) {
	p.namespaces[namespace] = true
	if project == "" {
		p.homes[namespace] = true
		return
	}
	p.projects[project] = true
	p.homes[project] = true
}

// maxListed limits the names in an error.
const maxListed = 8

// resolve checks a Map against an input. As with --namespace, a namespace takes precedence over a project.
func (m Map) resolve(p places) (*mapper, error) {
	homes := slices.Sorted(maps.Keys(p.homes))
	if to, implicit := m[""]; implicit {
		if len(homes) > 1 {
			return nil, fmt.Errorf("the input has several namespaces or projects (%s); name the source with: --map FROM=%s",
				count.List(homes, maxListed), to)
		}
		if len(homes) == 0 || homes[0] == to { // there is nothing to map
			return &mapper{}, nil
		}
		m = Map{homes[0]: to}
	}
	out := &mapper{namespaces: Map{}, projects: Map{}}
	for _, from := range slices.Sorted(maps.Keys(m)) {
		switch to := m[from]; {
		case m[to] != "":
			return nil, fmt.Errorf("%s is both a source and a target", to)
		case p.namespaces[from] && len(validation.IsDNS1123Label(to)) == 0:
			out.namespaces[from] = to
		case p.projects[from] && !p.namespaces[from] && len(validation.IsValidLabelValue(to)) == 0:
			out.projects[from] = to
		case p.namespaces[from] || p.projects[from]:
			return nil, fmt.Errorf("%q is not a valid name", to)
		default:
			return nil, fmt.Errorf("the input has no namespace or project %s; it has: %s", from, count.List(homes, maxListed))
		}
	}
	return out, nil
}

// isProjectLabel reports whether the value of a label is a project.
func isProjectLabel(key string) bool { return servicename.Project(identity.Labels{key: "any"}) != "" }

// prefixed maps a name that consists of a project, a separator and more, and reports whether it had that form. The
// longest project wins.
func (m *mapper) prefixed(name string) (string, bool) {
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(m.projects))) {
		if rest, ok := strings.CutPrefix(name, from); ok && rest != "" && strings.ContainsAny(rest[:1], "-_.") {
			return m.projects[from] + rest, true
		}
	}
	return name, false
}

// label maps the value of a workload's label.
func (m *mapper) label(key, value string) string {
	switch {
	case isProjectLabel(key) && m.projects[value] != "":
		return m.projects[value]
	case key == identity.ServiceLabel || key == "com.docker.swarm.service.name":
		value, _ = m.prefixed(value)
	}
	return value
}
