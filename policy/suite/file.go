package suite

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The kind and API version of a test file, which has this format:
//
//	apiVersion: bulkhead.dev/v1alpha1
//	kind: PolicyTest
//	metadata: {name: shop}
//	tests:
//	- name: checkout pays        # optional
//	  client: shop/checkout      # or a list; see Cluster.Find
//	  server: shop/payment       # or a list
//	  port: TCP/50051            # or a list; TCP/grpc by name, ICMP/8, ICMP (echo)
//	  expect: allow              # or deny
//	  because: orders are paid   # printed if the test fails
const (
	Kind    = "PolicyTest"
	Version = policy.NativeVersion
)

// Limits of one file.
const (
	maxTests  = 100_000
	maxErrors = 100
	maxNames  = 256 // items in one list of clients, servers or ports
)

// File holds the tests of one document.
type File struct {
	Name  string // metadata.name, or else the name of the file
	Place string // "tests.yaml:1"
	Tests []Test
}

// Test is an expected verdict for every combination of its clients, servers and ports.
type Test struct {
	Name    string // optional
	Clients []string
	Servers []string
	Ports   []Port
	Expect  policy.Verdict // Allow or Deny
	Because string
	Place   string // "tests.yaml:6:3"
}

// Port is a server port as specified in a test.
type Port struct {
	Protocol identity.Protocol
	Number   uint16 // the port, or the message type for ICMP
	Name     string // the name of a container port or of a Service's port, used instead of Number
}

// String returns a text such as "TCP/80", "TCP/http" or "ICMP/8".
func (p Port) String() string {
	if portless(p.Protocol) {
		return p.Protocol.Name() + "/0"
	}
	if p.Name != "" {
		return p.Protocol.String() + "/" + p.Name
	}
	return fmt.Sprintf("%s/%d", p.Protocol, p.Number)
}

// String describes the expectation.
func (t *Test) String() string {
	if t.Name != "" {
		return t.Name
	}
	return fmt.Sprintf("%s → %s %s: %s", strings.Join(t.Clients, ", "), strings.Join(t.Servers, ", "), strings.Join(t.portNames(), ", "), t.Expect)
}

func (t *Test) portNames() (names []string) {
	for _, p := range t.Ports {
		names = append(names, p.String())
	}
	return names
}

// ParsePort parses a port such as "TCP/80", "UDP/dns" or "ICMP/8". "ICMP" alone means an echo
// request.
func ParsePort(s string) (Port, error) {
	protocol, port, found := strings.Cut(s, "/")
	p, err := identity.ParseProtocol(protocol)
	switch {
	case err == nil && portless(p) && (port == "0" || !found && strings.Trim(s, "0123456789") != ""): // a bare number is not read as a protocol number
		return Port{Protocol: p}, nil
	case err != nil || portless(p):
		return Port{}, fmt.Errorf("port %q: want PROTOCOL/PORT with TCP, UDP, SCTP or ICMP, for example TCP/80", s)
	case !found && p == identity.ICMPv6:
		return Port{Protocol: p, Number: echo6}, nil
	case !found && p.IsICMP():
		return Port{Protocol: p, Number: echo4}, nil
	case port == "":
		return Port{}, fmt.Errorf("port %q: want PROTOCOL/PORT, for example TCP/80", s)
	}
	n, err := strconv.ParseInt(port, 10, 64)
	low := int64(1)
	high := int64(65535)
	if p.IsICMP() {
		low = 0
		high = 255
	}
	switch {
	case err != nil && p.HasPorts():
		return Port{Protocol: p, Name: port}, nil
	case err != nil || n < low || n > high:
		return Port{}, fmt.Errorf("port %q: %s is not a number from %d to %d", s, port, low, high)
	}
	return Port{Protocol: p, Number: uint16(n)}, nil
}

// Parse reads the tests in a YAML file and skips documents of other kinds. Unknown or missing fields and wrong types
// are errors. Parse then returns no tests and all errors, joined, each as "name:line:column: cause".
func Parse(name string, data []byte) ([]File, error) {
	text, err := manifest.Text(name, data)
	if err != nil {
		return nil, err
	}
	r := &reader{name: name}
	var files []File
	for _, d := range manifest.Split(text) {
		root, err := d.Root()
		if err != nil {
			r.errs = append(r.errs, manifest.InFile(name, err))
		}
		if root == nil || root.Kind != yaml.MappingNode {
			continue
		}
		r.before = d.Line - 1
		kind := manifest.Value(root, "kind")
		if near := kind != nil && kind.Value != Kind && kind.Value != "PolicyList" && policy.Nearest(kind.Value, []string{Kind}) != ""; near {
			r.bad(kind, "kind %q; did you mean %q?", kind.Value, Kind)
		}
		if kind == nil || kind.Value != Kind {
			continue
		}
		files = append(files, r.file(root))
	}
	if len(r.errs) > 0 {
		return nil, errors.Join(r.errs...)
	}
	return files, nil
}

// reader collects the errors of a file.
type reader struct {
	name   string
	before int // number of lines before the current document
	errs   []error
	tests  int
}

func (r *reader) place(n *yaml.Node) string {
	return fmt.Sprintf("%s:%d:%d", r.name, r.before+n.Line, n.Column)
}

func (r *reader) bad(n *yaml.Node, format string, args ...any) {
	if len(r.errs) < maxErrors {
		r.errs = append(r.errs, manifest.Errorf(r.name, r.before+n.Line, n.Column, "%s", fmt.Sprintf(format, args...)))
	} else if len(r.errs) == maxErrors {
		r.errs = append(r.errs, fmt.Errorf("%s: and more errors", r.name))
	}
}

// fields calls do for each field of a mapping. It rejects unknown and repeated fields.
func (r *reader) fields(n *yaml.Node, known []string, do func(key string, v *yaml.Node)) {
	if n.Kind != yaml.MappingNode {
		r.bad(n, "want a mapping with %s", strings.Join(known, ", "))
		return
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		v := n.Content[i+1]
		switch {
		case seen[key.Value]:
			r.bad(key, "%s is given twice", key.Value)
		case !slices.Contains(known, key.Value):
			r.bad(key, "unknown field %q; want one of %s%s", key.Value, strings.Join(known, ", "), didYouMean(key.Value, known))
		default:
			do(key.Value, v)
		}
		seen[key.Value] = true
	}
}

func (r *reader) text(n *yaml.Node, field string) string {
	if n.Kind != yaml.ScalarNode || n.ShortTag() == "!!null" {
		r.bad(n, "%s: want a string", field)
		return ""
	}
	return n.Value
}

// texts reads a string or a list of strings.
func (r *reader) texts(n *yaml.Node, field string) []string {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	if len(items) == 0 {
		r.bad(n, "%s: want at least one", field)
	}
	if len(items) > maxNames {
		r.bad(n, "%s: %d items exceed the limit of %d", field, len(items), maxNames)
		return nil
	}
	var out []string
	for _, item := range items {
		if item.Kind == yaml.ScalarNode && item.Value == "" {
			r.bad(item, "%s is empty", field)
			continue
		}
		out = append(out, r.text(item, field))
	}
	return out
}

func (r *reader) file(n *yaml.Node) File {
	f := File{Name: r.name, Place: fmt.Sprintf("%s:%d", r.name, r.before+n.Line)}
	version := ""
	r.fields(n, []string{"apiVersion", "kind", "metadata", "tests"}, func(key string, v *yaml.Node) {
		switch key {
		case "apiVersion":
			if version = r.text(v, key); version != Version {
				r.bad(v, "apiVersion %q of a %s: want %s", version, Kind, Version)
			}
		case "metadata":
			r.fields(v, []string{"name", "labels", "annotations"}, func(key string, v *yaml.Node) {
				if key == "name" {
					f.Name = r.text(v, "metadata.name")
				}
			})
		case "tests":
			if v.Kind != yaml.SequenceNode {
				r.bad(v, "tests: want a list")
				return
			}
			for _, item := range v.Content {
				if r.tests++; r.tests > maxTests {
					r.bad(item, "more than %d tests in one file", maxTests)
					return
				}
				f.Tests = append(f.Tests, r.test(item))
			}
		}
	})
	if version == "" {
		r.bad(n, "apiVersion is missing; want %s", Version)
	}
	return f
}

func (r *reader) test(n *yaml.Node) Test {
	t := Test{Place: r.place(n)}
	var expected bool
	r.fields(n, []string{"name", "client", "server", "port", "expect", "because"}, func(key string, v *yaml.Node) {
		switch key {
		case "name":
			t.Name = r.text(v, key)
		case "client":
			t.Clients = r.texts(v, key)
		case "server":
			t.Servers = r.texts(v, key)
		case "port":
			t.Ports = r.ports(v)
		case "because":
			t.Because = r.text(v, key)
		case "expect":
			expected = true
			switch word := r.text(v, key); word {
			case "allow":
				t.Expect = policy.Allow
			case "deny":
				t.Expect = policy.Deny
			default:
				r.bad(v, "expect %q: want allow or deny", word)
			}
		}
	})
	if n.Kind != yaml.MappingNode {
		return t
	}
	for _, field := range []struct {
		name  string
		there bool
	}{{"client", manifest.Value(n, "client") != nil}, {"server", manifest.Value(n, "server") != nil}, {"port", manifest.Value(n, "port") != nil}, {"expect", expected}} {
		if !field.there {
			r.bad(n, "%s is missing", field.name)
		}
	}
	return t
}

func (r *reader) ports(n *yaml.Node) []Port {
	var out []Port
	for _, s := range r.texts(n, "port") {
		p, err := ParsePort(s)
		if err != nil {
			r.bad(n, "%v", err)
			continue
		}
		out = append(out, p)
	}
	return out
}

func portless(p identity.Protocol) bool { return !p.HasPorts() && !p.IsICMP() }
