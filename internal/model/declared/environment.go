package declared

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// variables is one layer of an environment: the own values of a container, a ConfigMap or a Secret.
type variables struct {
	values  map[string]string
	ports   map[string]uint16   // by the stem of their names
	further map[string][]uint16 // such as DB_ADMIN_PORT and DB_PORT_TLS, by each stem that their host may have
	secret  map[string]bool     // the values that come from a Secret, in whole or in part
}

func newVariables() *variables {
	return &variables{
		values: map[string]string{}, ports: map[string]uint16{}, further: map[string][]uint16{}, secret: map[string]bool{},
	}
}

func (v *variables) set(name, value string, secret bool) {
	v.values[name] = value
	v.secret[name] = secret
	port := ParsePort(strings.TrimSpace(value))
	if port == 0 {
		return
	}

	if roleOf(name) == portValue && stem(name) != "" { // PORT alone is where the workload itself listens
		v.ports[stem(name)] = port
	}
	words := strings.Split(strings.ToLower(name), "_")
	for i := range slices.Index(words, "port") {
		if key := strings.Join(words[:i+1], ""); len(v.further[key]) < maxFurther {
			v.further[key] = append(v.further[key], port)
		}
	}
}

// maxFurther limits the further ports of one host.
const maxFurther = 8

func (v *variables) setAll(prefix string, values map[string]string, secret bool) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v.set(prefix+name, values[name], secret)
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
	for i, m := range s.mentions {
		if m.port != 0 {
			continue
		}
		for _, layer := range slices.Backward(e) {
			s.mentions[i].port = cmp.Or(s.mentions[i].port, layer.ports[stem(name)])
			for _, m.port = range layer.further[stem(name)] {
				if m.port != layer.ports[stem(name)] {
					m.hint = true
					s.mentions = append(s.mentions, m)
				}
			}
		}
	}
	return s
}

// readOwn adds the findings in the last layer of an environment and in a command line.
func (d *Declarations) readOwn(e environment, command []string, from origin, hosts hostFinder, subject string) {
	read := func(s *scanner, secret bool) {
		from.secret = secret
		d.resolve(s, from, hosts, subject)
		d.unresolved(s, from, subject)
	}

	if len(command) > 1 || len(command) == 1 && strings.ContainsAny(command[0], " =:.$") { // more than a program's name
		args := make([]string, len(command))
		anySecret := false
		for i := range command {
			var secret bool
			args[i], secret = e.expand(command[i])
			anySecret = anySecret || secret
		}
		read(scanAs("", strings.Join(args, " "), commandSyntax(args)), anySecret)
	}
	own := e[len(e)-1]
	for _, name := range own.names() {
		read(e.scan(name, own.values[name]), own.secret[name])
	}
}

// Exec is a further command that runs in a container, such as a health check.
type Exec struct {
	Name    string // as in "Its healthcheck names db."
	Command []string
	Env     map[string]string // in addition to that of the container
}

func (d *Declarations) readExecs(e environment, execs []Exec, hosts hostFinder, subject string) {
	for _, exec := range execs {
		own := newVariables()
		own.setAll("", exec.Env, false)
		d.readOwn(append(slices.Clip(e), own), exec.Command, origin{names: "Its " + exec.Name + " names"}, hosts, subject)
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
