package policy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// Limits of one call of Parse. An API server stores up to 1.5 MiB for one object (the limit of
// etcd), and the export of a whole cluster may be tens of MiB.
const (
	maxFile     = manifest.MaxFileBytes
	maxPolicies = 100_000
	maxErrors   = 100

	// Limits of visited YAML nodes. Aliased nodes count each time, which stops alias bombs.
	maxNodes     = 500_000    // in one policy
	maxFileNodes = 16_000_000 // in all policies of a file
)

// DefaultNamespace is the namespace of a policy that does not specify one.
const DefaultNamespace = "default"

// Parse reads the policies in a YAML file. It accepts Policy, GlobalPolicy and AddressGroup (bulkhead.dev/v1alpha1),
// NetworkPolicy (networking.k8s.io/v1), ClusterNetworkPolicy (policy.networking.k8s.io/v1alpha2 and v1beta1), the older
// AdminNetworkPolicy and BaselineAdminNetworkPolicy, and lists of them. name is used in errors. Empty documents are
// skipped. An active policy and its shadow may have the same key.
//
// Unknown fields, wrong types, invalid selectors, CIDRs and ports, and repeated keys or policies are errors. Parse then
// returns no policies and all errors, joined in file order, each as "name:line:column: cause".
func Parse(name string, data []byte) ([]Policy, error) { return (&file{name: name}).parse(data) }

// ParseAmong is like [Parse], but reads user files as kubectl does. It skips objects that are not
// policies (see [IsPolicy]), and rejects unquoted labels that Kubernetes reads as booleans. Parse
// accepts those as strings, because stored policies must stay readable.
func ParseAmong(name string, data []byte) ([]Policy, error) {
	return (&file{name: name, among: true}).parse(data)
}

// ParseWithDuplicates is like [ParseAmong], but accepts several policies with the same key.
func ParseWithDuplicates(name string, data []byte) ([]Policy, error) {
	return (&file{name: name, among: true, duplicates: true}).parse(data)
}

func (f *file) parse(data []byte) ([]Policy, error) {
	name := f.name
	if len(data) > maxFile {
		return nil, manifest.Errorf(name, 1, 1, "%d bytes exceed the limit of %d; nothing was read", len(data), maxFile)
	}
	text, err := manifest.Text(name, data)
	if err != nil {
		return nil, err
	}
	f.seen = map[policySlot]string{}
	for d := range manifest.Batches(text) {
		f.document(&document{Document: d})
		if f.visited > maxFileNodes {
			f.add(d.Line, 1, "more than %d values with all aliases expanded; the rest of the file was not read", maxFileNodes)
			break
		}
	}
	if len(f.bad) > 0 {
		return nil, f.errors()
	}
	return f.policies, nil
}

// policySlot identifies a policy or its shadow. It must be unique in a file and in a set.
type policySlot struct {
	Key
	shadow bool
}

// file holds the state for parsing one file.
type file struct {
	name       string
	policies   []Policy
	seen       map[policySlot]string // the source position of each policy so far
	among      bool                  // skip objects that are not policies; see ParseAmong
	duplicates bool                  // a repeated key is not an error
	bad        []fileError
	refused    bool // the limit on policies was reached and has been reported
	visited    int  // number of YAML nodes in all policies so far
}

type fileError struct {
	line, column int
	what         string
}

// object reads one API object: a policy or a list of policies. text returns the object's source text, and is called
// only for a policy.
func (f *file) object(d *document, n *yaml.Node, text func() (string, error)) {
	if isNull(n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		f.addAt(d, n, "want a policy, got %s", describe(n))
		return
	}
	version := child(n, "apiVersion")
	kind := child(n, "kind")
	apiVersion := ""
	if version != nil {
		apiVersion = version.Value
	}
	switch {
	case f.among && kind == nil && version == nil: // skipped: not a Kubernetes object
	case kind == nil || kind.Value == "":
		f.addAt(d, n, "kind is missing; want %s", list(kinds))
	case isList(kind.Value, version):
		f.list(d, n)
	case f.among && strings.HasSuffix(kind.Value, "List") && hasItems(n): // any other list may contain policies too
		f.list(d, n)
	case f.among && !IsPolicy(apiVersion, kind.Value): // skipped
	case !slices.Contains(versionsOf(kind.Value), apiVersion) || !slices.Contains(kinds, kind.Value):
		f.mistyped(d, n, kind, version)
	default:
		source, err := text()
		if err != nil {
			f.addAt(d, n, "%s", strings.TrimPrefix(err.Error(), "yaml: "))
			return
		}
		f.policy(d, n, source, targetOf(kind.Value))
	}
}

// mistyped reports an invalid kind or apiVersion, and the object's other errors under the most likely kind.
func (f *file) mistyped(d *document, n, kind, version *yaml.Node) {
	likelyKind := kind.Value
	if !slices.Contains(kinds, likelyKind) {
		f.addAt(d, kind, "kind %q: want one of %s%s", shorten(likelyKind), list(kinds), didYouMean(likelyKind, kinds))
		likelyKind = Nearest(likelyKind, kinds)
		if likelyKind == "" {
			return
		}
	}
	want := versionsOf(likelyKind)
	if version == nil || version.Value == "" {
		f.addAt(d, n, "apiVersion is missing; want %s", list(want))
		return
	}
	if !slices.Contains(want, version.Value) {
		f.addAt(d, version, "apiVersion %q of a %s: want %s%s",
			shorten(version.Value), likelyKind, list(want), didYouMean(version.Value, want))
	}
	f.policy(d, n, "", targetOf(likelyKind))
}

// child returns the value of a scalar field of a mapping, or nil.
func child(n *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key && n.Content[i+1].Kind == yaml.ScalarNode {
			return n.Content[i+1]
		}
	}
	return nil
}

// policy decodes, converts and checks one policy. It adds the policy or all of its errors to f.
func (f *file) policy(d *document, n *yaml.Node, text string, r documentTarget) {
	dec := &decoder{nodes: map[string]*yaml.Node{}, plain: !f.among}
	dec.value(n, reflect.ValueOf(r.into).Elem(), "")
	f.visited += dec.visited
	for _, m := range dec.bad {
		f.addAt(d, m.node, "%s", m.what)
	}
	if dec.visited > maxNodes || len(dec.bad) > maxErrors {
		return
	}
	p, c := r.convert()
	if p.Namespace == "" && !clusterScoped(p.Kind) {
		p.Namespace = DefaultNamespace
	}
	problems := check(&p)
	if f.among {
		problems = append(problems, refusedByServer(child(n, "apiVersion").Value, &p)...)
	}
	for _, b := range c.bad { // these paths refer to the document
		f.addProblem(d, dec, dec.node(b.path), b)
	}
	for _, b := range problems { // these paths refer to the converted Policy, and must be translated
		f.addProblem(d, dec, dec.node(inDocument(c.places, b.path)), b)
	}
	p.Warnings = append(p.Warnings, p.HostBitWarnings()...)
	p.Blank = dec.blank
	if !clusterScoped(p.Kind) && dec.nodes["spec.podSelector"] == nil {
		p.Blank = append(p.Blank, "spec.podSelector")
	}
	p.Source = fmt.Sprintf("%s:%d", f.name, d.Line+n.Line-1)
	p.Text = text
	f.keep(d, n, p, dec)
}

// addProblem reports a problem at a node, unless it is a consequence of a decoding error.
func (f *file) addProblem(d *document, dec *decoder, n *yaml.Node, b problem) {
	if !hasDecodeError(dec.bad, n) {
		f.addAt(d, n, "%s%s", b.what, placeholderHint(n))
	}
}

// keep adds a policy to the result, unless it is a duplicate or exceeds the limit.
func (f *file) keep(d *document, n *yaml.Node, p Policy, dec *decoder) {
	s := policySlot{p.Key(), p.Shadow}
	if first, twice := f.seen[s]; twice && p.Name != "" && !f.duplicates {
		at := dec.node("metadata.name")
		f.addAt(d, at, "%s is already defined at %s", p.Key(), first)
		return
	}
	f.seen[s] = p.Source
	if len(f.policies) >= maxPolicies {
		if !f.refused {
			f.addAt(d, n, "more than %d policies in one file", maxPolicies)
		}
		f.refused = true
		return
	}
	f.policies = append(f.policies, p)
}

// hasDecodeError reports whether a node or one of its descendants failed to decode. Errors that
// check finds there are only consequences of that failure.
func hasDecodeError(bad []nodeError, at *yaml.Node) bool {
	return slices.ContainsFunc(bad, func(m nodeError) bool { return within(at, m.node, 0) })
}

// within reports whether target is n or one of its descendants.
func within(n, target *yaml.Node, depth int) bool {
	if n == target {
		return true
	}
	if n == nil || depth > 16 {
		return false
	}
	return slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return within(c, target, depth+1) })
}
