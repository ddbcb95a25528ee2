package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// object is a Kubernetes object and the result of its conversion.
type object struct {
	Result
	group  string
	file   string
	offset int // lines in the file before its document
	root   value

	calico    calicoMetadata
	subjects  []term         // of a Calico policy
	effects   []effect       // of its rules
	documents map[string]int // indexes of Policies, by their subject, priority and isolation
	size      int            // conditions in Policies
}

const (
	kubernetesGroup = "networking.k8s.io"
	calicoCRDGroup  = "crd.projectcalico.org"
)

// Add reads the objects of a UTF-8 file, including the items of lists. It returns YAML syntax errors.
func (c *Converter) Add(file string, text []byte) error {
	var errs []error
	for doc := range manifest.Batches(text) {
		root, err := doc.Root()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%w", file, err))
		} else if root != nil {
			c.add(file, doc, root, "", "")
		}
	}
	return errors.Join(errs...)
}

// add reads an object or a list. The items of a typed list inherit apiVersion and kind.
func (c *Converter) add(file string, doc manifest.Document, n *yaml.Node, apiVersion, kind string) {
	apiVersion = cmp.Or(child(n, "apiVersion").Value, apiVersion)
	kind = cmp.Or(child(n, "kind").Value, kind)
	if item, ok := strings.CutSuffix(kind, "List"); ok {
		if items := child(n, "items"); items != n { // child returns n if the field is missing
			for _, n := range items.Content {
				c.add(file, doc, n, apiVersion, item)
			}
		}
		return
	}
	group, _, _ := strings.Cut(apiVersion, "/")
	o := &object{
		Result:    Result{Kind: kind},
		group:     group,
		file:      file,
		offset:    doc.Line - 1,
		documents: map[string]int{},
	}
	switch {
	case IsForeign(group, kind):
		c.objects = append(c.objects, o)
	case isContext(apiVersion, group, kind):
		c.context[kind] = append(c.context[kind], o)
	default:
		return
	}
	o.decode(doc, n)
}

// isContext reports whether the conversion of policies may depend on objects of a kind.
func isContext(apiVersion, group, kind string) bool {
	switch {
	case apiVersion == "v1":
		return slices.Contains([]string{"Service", "Namespace", "Pod", "Node"}, kind)
	case group == kubernetesGroup:
		return kind == "NetworkPolicy"
	case group == "policy."+kubernetesGroup:
		return true
	}
	return Reads(group, kind)
}

func (o *object) decode(doc manifest.Document, n *yaml.Node) {
	o.root = value{object: o, tree: tree{line: n.Line}}
	o.Source = o.root.source()
	manifest.Settle(n, false)
	var decoded any
	if err := n.Decode(&decoded); err != nil {
		o.root.invalid("line %s", doc.Place(err))
		return
	}
	o.root.tree = newTree("", decoded, n)
	meta := o.root.get("metadata")
	o.Name = meta.get("name").text()
	if o.Name == "" {
		meta.invalid("name is missing")
	}
	o.calico = calicoMetadataOf(o)
	namespacedKinds := []string{"CiliumNetworkPolicy", "NetworkPolicy", "NetworkSet", "Service", "Pod"}
	if !slices.Contains(namespacedKinds, o.Kind) {
		return
	}
	o.Namespace = meta.get("namespace").text()
	if o.Namespace == "" {
		o.Namespace = cmp.Or(selectedNamespace(o.root.get("spec")), policy.DefaultNamespace)
		meta.report(Exact, "namespace is missing; assuming %s; if Kustomize, Flux or Helm sets it, convert the rendered files",
			o.Namespace)
	}
}

func (o *object) labels() map[string]string {
	labels := o.root.get("metadata").get("labels").textMap()
	maps.Copy(labels, o.calico.Labels)
	return labels
}

// find returns a context object, or nil.
func (c *Converter) find(kind, namespace, name string) *object {
	for _, o := range c.context[kind] {
		if o.Namespace == namespace && o.Name == name {
			return o
		}
	}
	return nil
}
