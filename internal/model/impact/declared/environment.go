package declared

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// variables is one layer of an environment: the own values of a container, a ConfigMap or a Secret.
type variables struct {
	values map[string]string
	ports  map[string]uint16 // by the stem of their names
	secret map[string]bool   // the values that come from a Secret, in whole or in part
}

func newVariables() *variables {
	return &variables{values: map[string]string{}, ports: map[string]uint16{}, secret: map[string]bool{}}
}

func (v *variables) set(name, value string, secret bool) {
	v.values[name] = value
	v.secret[name] = secret
	// PORT alone is where the workload itself listens.
	if port := ParsePort(strings.TrimSpace(value)); port != 0 && roleOf(name) == portValue && stem(name) != "" {
		v.ports[stem(name)] = port
	}
}

func (v *variables) names() []string { return slices.Sorted(maps.Keys(v.values)) }

// environment has the variables of a container. A later layer overrides an earlier one.
type environment []*variables

// layerOf returns the layer that defines a variable, or nil.
func (e environment) layerOf(name string) *variables {
	for _, layer := range slices.Backward(e) {
		if _, found := layer.values[name]; found {
			return layer
		}
	}
	return nil
}

// reference matches $(NAME), which Kubernetes expands, and the forms that a shell or the program expands.
var reference = regexp.MustCompile(`\$\(([\w.-]+)\)|\$\{(?:env:)?(\w+)\}|\$(\w+)`)

// maxExpansion limits the bytes that variables add to a text. Values that repeat each other grow exponentially.
const maxExpansion = 16 << 10

// expand replaces the known variables in a text, and reports whether one of them came from a Secret.
func (e environment) expand(text string) (expanded string, secret bool) {
	added := 0
	expanded = reference.ReplaceAllStringFunc(text, func(written string) string {
		name := strings.TrimPrefix(strings.Trim(written, "$(){}"), "env:")
		layer := e.layerOf(name)
		if layer == nil || roleOf(name) == noCall || added+len(layer.values[name]) > maxExpansion {
			return written
		}
		added += len(layer.values[name])
		secret = secret || layer.secret[name]
		return strings.TrimSpace(layer.values[name])
	})
	return expanded, secret
}

// scan reads the value of a variable. A host without a port gets that of the matching variable, such as DB_PORT.
func (e environment) scan(name, value string) *scanner {
	s := scan(name, value)
	for i := range s.mentions {
		for _, layer := range slices.Backward(e) {
			if m := &s.mentions[i]; m.port == 0 {
				m.port = layer.ports[stem(name)]
			}
		}
	}
	return s
}

// readOwn adds the findings in the last layer of an environment and in a command line.
func (d *Declarations) readOwn(e environment, command []string, hosts directory, subject string) {
	read := func(s *scanner, secret bool) {
		from := ownSettings
		from.secret = secret
		d.resolve(s, from, hosts, subject)
		d.unresolved(s, from, subject)
	}

	if len(command) > 1 || len(command) == 1 && strings.ContainsAny(command[0], " =:.$") { // more than a program's name
		line, secret := e.expand(strings.Join(command, " "))
		read(scan("", line), secret)
	}
	own := e[len(e)-1]
	for _, name := range own.names() {
		read(e.scan(name, own.values[name]), own.secret[name])
	}
}

// unresolved adds an unknown for the variables that stand in the place of a host.
func (d *Declarations) unresolved(s *scanner, from origin, subject string) {
	for _, name := range s.variables {
		variable := "the variable " + name
		if from.secret {
			variable = "a variable"
		}
		d.unknown(UnknownVariable, subject, "an address depends on "+variable+", whose value is not known")
	}
}

// add adds the declarations of one client.
func (d *Declarations) add(client identity.Service, own *Declarations) {
	for _, f := range own.Findings {
		f.Client = client
		d.Findings = append(d.Findings, f)
	}
	d.Unknowns = append(d.Unknowns, own.Unknowns...)
}
