package declared

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The kinds of [Source].
const (
	ConfigMap = "ConfigMap"
	Secret    = "Secret"
)

// Source names a ConfigMap or a Secret.
type Source struct{ Kind, Namespace, Name string }

func (s Source) String() string { return s.Kind + " " + s.Namespace + "/" + s.Name }

// Settings has the data of the ConfigMaps and Secrets that a user passed. A daemon has none.
type Settings map[Source]Data

func (s Settings) sources() []Source {
	return slices.SortedFunc(maps.Keys(s), func(a, b Source) int { return cmp.Compare(a.String(), b.String()) })
}

// Data is the content of a ConfigMap or Secret.
type Data struct{ Values, Labels map[string]string }

// part is one way to use a source: as variables, or as files.
type part struct {
	Source
	prefix  string // of the variables
	mounted bool
	file    string // the only key that is mounted; empty for all
	fetched bool   // a container names one of its labels, so it may get the files from the API server
}

// user is a container that uses a part.
type user struct {
	service identity.Service
	env     environment
}

// maxShared limits the findings in one part, counted once for each of its users. Each user gets at least minShared.
const (
	maxShared = 4000
	minShared = 8
)

func (r *podReader) layer(p part) *variables {
	if r.layers[p] == nil {
		r.layers[p] = newVariables()
		r.layers[p].setAll(p.prefix, r.settings[p.Source].Values, p.Kind == Secret)
	}
	return r.layers[p]
}

// readSettings adds the findings in the ConfigMaps and Secrets that pods use.
func (r *podReader) readSettings() {
	for _, p := range r.parts {
		if p.mounted || p.fetched {
			r.readFiles(p)
		} else {
			r.readVariables(p)
		}
	}

	// A program may also know the name of a ConfigMap by itself.
	for _, source := range r.settings.sources() {
		if r.used[source] {
			continue
		}
		var found Declarations
		for name, text := range r.settings[source].Values {
			found.readFile(File{Name: name, Text: text}, nil, origin{file: true}, r.dns(source.Namespace), "")
		}
		if len(found.Facts()) > 0 {
			r.Unused = append(r.Unused, source)
		}
	}
}

// limited returns as many items of a list as may be checked for each user of a part.
func limited[T any](r *podReader, p part, list []T) []T {
	limit := max(maxShared/len(r.users[p]), minShared)
	if len(list) <= limit {
		return list
	}
	r.unknown(UnknownLimit, p.String(), fmt.Sprintf("only %d of the %d hosts that it names are checked", limit, len(list)))
	return list[:limit]
}

func (r *podReader) readVariables(p part) {
	from := ownSettings
	from.secret = p.Kind == Secret
	layer := r.layers[p]

	var facts, hints []string // the variables that name a host
	for _, name := range layer.names() {
		var found Declarations
		s := environment{layer}.scan(name, layer.values[name])
		found.resolve(s, from, r.dns(p.Namespace), p.String())
		r.Unknowns = append(r.Unknowns, found.Unknowns...)
		switch {
		case len(found.Findings)+len(s.variables) == 0:
		case len(layer.values[name]) > maxExpansion:
			r.unknown(UnknownLimit, p.String(), "its value "+name+" is too long to be read as a variable")
		case len(found.Facts()) > 0:
			facts = append(facts, name)
		default:
			hints = append(hints, name)
		}
	}

	// Variables that several services take name the servers of all of them.
	users := slices.Concat(r.users[p], r.users[part{Source: p.Source}], r.users[part{Source: p.Source, mounted: true}])
	shared := slices.ContainsFunc(users, func(u user) bool { return u.service != users[0].service })
	if shared {
		from.names = fmt.Sprintf("The shared %s %s names", p.Kind, p.Name)
	}

	// A container may override a variable, or define its port.
	names := limited(r, p, append(facts, hints...))
	for _, u := range r.users[p] {
		var found Declarations
		for _, name := range names {
			if u.env.layerOf(name) == layer {
				value, secret := u.env.expand(layer.values[name])
				from.secret = secret || p.Kind == Secret
				s := u.env.scan(name, value)
				found.resolve(s, from, r.dns(p.Namespace), p.String())
				found.unresolved(s, from, p.String())
			}
		}
		for i := range found.Findings {
			found.Findings[i].Hint = found.Findings[i].Hint || shared
		}
		r.add(u.service, &found)
	}
}

func (r *podReader) readFiles(p part) {
	users := r.users[p]
	files := r.settings[p.Source].Values
	names := []string{p.file}
	if p.file == "" {
		names = slices.Sorted(maps.Keys(files))
	}
	isOther := func(u user) bool { return u.service != users[0].service }
	sharesAll := slices.ContainsFunc(r.users[part{Source: p.Source, mounted: true}], isOther)

	var found Declarations
	for _, name := range names {
		// A file that several services read names the servers of all of them.
		shared := sharesAll || slices.ContainsFunc(r.users[part{Source: p.Source, mounted: true, file: name}], isOther)
		from := origin{names: fmt.Sprintf("Its %s %s names", p.Kind, p.Name), file: true, secret: p.Kind == Secret}
		if p.fetched {
			shared = true
			from.names = fmt.Sprintf("It may fetch the %s %s, which names", p.Kind, p.Name)
		} else if shared {
			from.names = fmt.Sprintf("The shared %s %s names", p.Kind, p.Name)
		}
		env := users[len(users)-1].env
		found.readFile(File{Name: name, Text: files[name], Shared: shared}, env, from, r.dns(p.Namespace), p.String())
	}

	// If there are too many, the names of Services matter most.
	seen := map[Finding]bool{}
	found.Findings = slices.DeleteFunc(found.Findings, func(f Finding) bool {
		repeated := seen[f]
		seen[f] = true
		return repeated
	})
	slices.SortStableFunc(found.Findings, func(a, b Finding) int { return cmp.Compare(a.Host, b.Host) })
	r.Unknowns = append(r.Unknowns, found.Unknowns...)
	each := Declarations{Findings: limited(r, p, found.Findings)}
	for _, u := range users {
		r.add(u.service, &each)
	}
}

// File is a configuration file of a workload.
type File struct {
	Name, Text string
	Shared     bool // other services read it too, so its names are hints
}

func (d *Declarations) readFile(f File, env environment, from origin, hosts hostFinder, subject string) {
	key := ""
	if !strings.Contains(strings.TrimSpace(f.Text), "\n") { // a single value, such as the file "password"
		key = f.Name
	}
	text, secret := env.expand(f.Text)
	from.secret = from.secret || secret
	s := scanAs(key, text, fileSyntax(f.Name, text))

	first := len(d.Findings)
	d.resolve(s, from, hosts, subject)
	for i := first; f.Shared && i < len(d.Findings); i++ {
		d.Findings[i].Hint = true
	}

	// Variables in lower case belong to the file's own language, as $host does in that of nginx.
	s.variables = slices.DeleteFunc(s.variables, func(name string) bool { return name != strings.ToUpper(name) })
	d.unresolved(s, from, subject)
}
