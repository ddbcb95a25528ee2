// Package relocate maps what was learned in one environment to another: policies ([Map.Policies]) and edges
// ([Map.Edges]). An environment is a set of namespaces, or of Compose projects, Swarm stacks or Nomad jobs. Services
// outside it are shared by both environments. The package does no I/O.
package relocate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Map gives the new name of each namespace or project. If the input has only one namespace or project, the key ""
// stands for it. That key maps nothing if the input already has its target.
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
type mapper struct {
	namespaces, projects Map
	projectLabel         string // the label by which policies name the source projects
}

// inputNames collects the namespaces and projects of an input.
type inputNames struct {
	namespaces, projects map[string]bool
	environments         map[string]bool // the project of each item, or else its namespace
}

func newInputNames() inputNames {
	return inputNames{namespaces: map[string]bool{}, projects: map[string]bool{}, environments: map[string]bool{}}
}

func (p inputNames) add(namespace, project string) {
	p.namespaces[namespace] = true
	if project == "" {
		p.environments[namespace] = true
		return
	}
	p.projects[project] = true
	p.environments[project] = true
}

// maxListed limits the names in an error.
const maxListed = 8

// resolve checks a Map against an input. As with --namespace, a namespace takes precedence over a project.
func (m Map) resolve(p inputNames) (*mapper, error) {
	environments := slices.Sorted(maps.Keys(p.environments))
	if to, implicit := m[""]; implicit {
		if len(environments) == 0 || p.namespaces[to] || p.projects[to] { // there is nothing to map
			return &mapper{}, nil
		}
		if len(environments) > 1 {
			return nil, fmt.Errorf("the input has several namespaces or projects (%s); name the source with: --map FROM=%s",
				count.List(environments, maxListed), to)
		}
		m = Map{environments[0]: to}
	}
	out := &mapper{namespaces: Map{}, projects: Map{}}
	for _, from := range slices.Sorted(maps.Keys(m)) {
		switch to := m[from]; {
		case m[to] != "":
			return nil, fmt.Errorf("%s is both a source and a target", to)
		case p.namespaces[from] && len(validation.IsDNS1123Label(to)) == 0:
			out.namespaces[from] = to
		case p.projects[from] && !p.namespaces[from] && len(content.IsLabelValue(to)) == 0:
			out.projects[from] = to
		case p.namespaces[from] || p.projects[from]:
			return nil, fmt.Errorf("%q is not a valid name", to)
		default:
			return nil, fmt.Errorf("the input has no namespace or project %s; it has: %s", from, count.List(environments, maxListed))
		}
	}
	return out, nil
}

// isProjectLabel reports whether the value of a label is a project.
func isProjectLabel(key string) bool { return directory.Project(identity.Labels{key: "any"}) != "" }

// prefixed replaces the project at the start of a name such as "staging-web", and reports whether the name starts with a
// mapped project and a separator. If several projects match, the longest one is used.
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
