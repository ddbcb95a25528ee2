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
	maxFile     = 64 << 20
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
	for _, d := range manifest.Split(text) {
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
	seen       map[policySlot]string
	among      bool // skip objects that are not policies; see ParseAmong
	duplicates bool // a repeated key is not an error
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
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" {
		return
	}
	if n.Kind != yaml.MappingNode {
		f.addAt(d, n, "want a policy, got %s", describe(n))
		return
	}
	version := child(n, "apiVersion")
	kind := child(n, "kind")
	stated := ""
	if version != nil {
		stated = version.Value
	}
	switch {
	case f.among && kind == nil && version == nil:
	case kind == nil || kind.Value == "":
		f.addAt(d, n, "kind is missing; want %s", list(kinds))
	case isList(kind.Value, version), f.among && strings.HasSuffix(kind.Value, "List") && hasItems(n):
		f.list(d, n)
	case f.among && !IsPolicy(stated, kind.Value):
	case !slices.Contains(versionsOf(kind.Value), stated) || !slices.Contains(kinds, kind.Value):
		f.mistyped(d, n, kind, version)
	default:
		own, err := text()
		if err != nil {
			f.addAt(d, n, "%s", strings.TrimPrefix(err.Error(), "yaml: "))
			return
		}
		f.policy(d, n, own, targetOf(kind.Value))
	}
}

// mistyped reports an invalid kind or apiVersion, and the object's other errors under the most likely kind.
func (f *file) mistyped(d *document, n, kind, version *yaml.Node) {
	meant := kind.Value
	if !slices.Contains(kinds, meant) {
		f.addAt(d, kind, "kind %q: want one of %s%s", shorten(meant), list(kinds), didYouMean(meant, kinds))
		if meant = Nearest(meant, kinds); meant == "" {
			return
		}
	}
	want := versionsOf(meant)
	if version == nil || version.Value == "" {
		f.addAt(d, n, "apiVersion is missing; want %s", list(want))
		return
	}
	if !slices.Contains(want, version.Value) {
		f.addAt(d, version, "apiVersion %q of a %s: want %s%s", shorten(version.Value), meant, list(want), didYouMean(version.Value, want))
	}
	f.policy(d, n, "", targetOf(meant))
}

// hasItems reports whether an object has a list of items. A list of an unknown version may contain
// policies too.
func hasItems(n *yaml.Node) bool {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == "items" {
			return n.Content[i+1].Kind == yaml.SequenceNode
		}
	}
	return false
}

// kinds lists the supported kinds.
var kinds = []string{KindNetworkPolicy, KindPolicy, KindClusterNetworkPolicy, KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy, KindGlobalPolicy, KindAddressGroup}

// versionsOf lists the apiVersions of a kind. Marshal writes the first.
func versionsOf(kind string) []string {
	switch kind {
	case KindPolicy, KindGlobalPolicy, KindAddressGroup:
		return []string{NativeVersion}
	case KindClusterNetworkPolicy:
		return []string{ClusterGroup + "/v1alpha2", ClusterGroup + "/v1beta1"}
	case KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy:
		return []string{ClusterGroup + "/v1alpha1"}
	}
	return []string{KubernetesVersion}
}

// isList reports whether the object is a list of policies or a generic List.
func isList(kind string, version *yaml.Node) bool {
	item, ok := strings.CutSuffix(kind, "List")
	if !ok || version == nil {
		return false
	}
	return item == "" && version.Value == "v1" || slices.Contains(kinds, item) && slices.Contains(versionsOf(item), version.Value)
}

// documentTarget is the value into which a document is decoded, with its conversion to a Policy.
type documentTarget struct {
	into    any
	convert func() (Policy, *converter)
}

func targetFor[D any](convert func(*D) (Policy, *converter)) documentTarget {
	doc := new(D)
	return documentTarget{doc, func() (Policy, *converter) { return convert(doc) }}
}

func targetOf(kind string) documentTarget {
	switch kind {
	case KindPolicy:
		return targetFor(func(d *nativeDocument) (Policy, *converter) { return fromNative(kind, &d.Metadata, &d.Spec) })
	case KindGlobalPolicy:
		return targetFor(fromGlobal)
	case KindAddressGroup:
		return targetFor(fromGroup)
	case KindClusterNetworkPolicy:
		return targetFor(fromCluster)
	case KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy:
		return targetFor(fromAdmin)
	}
	return targetFor(fromKubernetes)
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

func (f *file) list(d *document, n *yaml.Node) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		switch {
		case key.Value != "items" || value.Kind == yaml.ScalarNode && value.ShortTag() == "!!null":
		case value.Kind != yaml.SequenceNode:
			f.addAt(d, value, "items: want a list, got %s", describe(value))
		default:
			for j, item := range value.Content {
				if f.visited > maxFileNodes {
					return
				}
				inherit(item, n)
				if k := child(item, "kind"); k != nil && strings.HasSuffix(k.Value, "List") {
					f.addAt(d, k, "kind %s: a list within a list", shorten(k.Value))
					continue
				}
				f.object(d, item, func() (string, error) { return itemText(d, value, j) })
			}
		}
	}
}

// inherit copies the kind and apiVersion of a typed list, such as NetworkPolicyList, into an item that omits them.
func inherit(item, list *yaml.Node) {
	kind, _ := strings.CutSuffix(child(list, "kind").Value, "List") // isList has checked that the field exists
	if item.Kind != yaml.MappingNode || kind == "" {
		return
	}
	for _, f := range [][2]string{{"kind", kind}, {"apiVersion", child(list, "apiVersion").Value}} {
		if child(item, f[0]) == nil {
			item.Content = append([]*yaml.Node{
				{Kind: yaml.ScalarNode, Tag: "!!str", Value: f[0], Line: item.Line, Column: item.Column},
				{Kind: yaml.ScalarNode, Tag: "!!str", Value: f[1], Line: item.Line, Column: item.Column},
			}, item.Content...)
		}
	}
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
	refused := check(&p)
	if f.among {
		refused = append(refused, refusedByServer(child(n, "apiVersion").Value, &p)...)
	}
	for i, b := range append(c.bad, refused...) {
		path := b.path
		if i >= len(c.bad) {
			path = inDocument(c.places, path)
		}
		at := dec.node(path)
		if len(dec.bad) > 0 && hasDecodeError(dec.bad, at) {
			continue // a consequence of an earlier error
		}
		f.addAt(d, at, "%s%s", b.what, placeholderHint(at))
	}
	p.Warnings = append(p.Warnings, p.HostBitWarnings()...)
	if p.Blank = dec.blank; !clusterScoped(p.Kind) && dec.nodes["spec.podSelector"] == nil {
		p.Blank = append(p.Blank, "spec.podSelector")
	}
	p.Source = fmt.Sprintf("%s:%d", f.name, d.Line+n.Line-1)
	p.Text = text
	f.keep(d, n, p, dec)
}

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

func within(n, target *yaml.Node, depth int) bool {
	if n == target {
		return true
	}
	if n == nil || depth > 16 {
		return false
	}
	return slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return within(c, target, depth+1) })
}
