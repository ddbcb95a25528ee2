package sign

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Annotations that this package reads.
const (
	// Annotation carries a document's signature.
	Annotation = "bulkhead.dev/signature"
	// ClusterAnnotation names the only cluster for which a document is valid. The signature covers
	// it.
	ClusterAnnotation = "bulkhead.dev/cluster"
)

// The fields and annotations that an API server or kubectl adds. They do not affect a policy's
// meaning, so they are not signed.
var (
	notSignedMeta        = []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink"}
	notSignedAnnotations = []string{Annotation, "kubectl.kubernetes.io/last-applied-configuration"}
)

// namespaced lists the kinds whose namespace defaults to [policy.DefaultNamespace].
var namespaced = []string{policy.KindPolicy, policy.KindNetworkPolicy}

// maxDocument limits the bytes of a document, which is parsed before it is authenticated.
const maxDocument = 1 << 20

// maxDepth limits the nesting of values. A policy has about ten levels.
const maxDepth = 64

// Document is a parsed YAML document that can be signed or verified.
type Document struct {
	text        []byte
	root        *yaml.Node
	content     map[string]any // the parts that the signature covers
	kind        string
	annotations map[string]any // all annotations, including unsigned ones
}

// ErrEmpty is returned for an empty document.
var ErrEmpty = errors.New("the document is empty")

// Open parses one document, which must be a YAML mapping. It refuses constructs that parsers may read differently:
// aliases, merge keys, repeated keys and floating-point numbers. An empty document gives [ErrEmpty].
func Open(text []byte) (*Document, error) {
	if len(text) > maxDocument {
		return nil, fmt.Errorf("document of %d bytes exceeds the limit of %d", len(text), maxDocument)
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	var root, more yaml.Node
	err := dec.Decode(&root)
	if errors.Is(err, io.EOF) {
		return nil, ErrEmpty
	}
	if err != nil {
		return nil, fmt.Errorf("not YAML: %w", err)
	}
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) {
		return nil, errors.New("two documents without --- between them")
	}
	if len(root.Content) == 0 || root.Content[0].ShortTag() == "!!null" {
		return nil, ErrEmpty
	}
	value, err := jsonValue(root.Content[0], 0)
	if err != nil {
		return nil, err
	}
	content, ok := value.(map[string]any)
	if !ok {
		return nil, errors.New("want a policy, but the document is not a mapping")
	}
	d := &Document{text: text, root: root.Content[0], content: content}
	d.kind, _ = content["kind"].(string)
	err = d.strip()
	return d, err
}

// strip removes the unsigned parts.
func (d *Document) strip() error {
	delete(d.content, "status")
	meta, ok := d.content["metadata"].(map[string]any)
	if !ok {
		if strings.HasSuffix(d.kind, "List") {
			return d.listError()
		}
		return errors.New("metadata is missing")
	}
	for _, key := range notSignedMeta {
		delete(meta, key)
	}
	if slices.Contains(namespaced, d.kind) && meta["namespace"] == nil {
		meta["namespace"] = policy.DefaultNamespace
	}
	annotations, ok := meta["annotations"].(map[string]any)
	if meta["annotations"] != nil && !ok {
		return errors.New("metadata.annotations: want a mapping")
	}
	d.annotations = maps.Clone(annotations)
	for _, key := range notSignedAnnotations {
		delete(annotations, key)
	}
	if len(annotations) == 0 {
		delete(meta, "annotations")
	}
	return nil
}

// annotation returns the value of an annotation, or "".
func (d *Document) annotation(key string) string {
	text, _ := d.annotations[key].(string)
	return text
}

// canonical returns the content as JSON with sorted keys and without spaces.
func (d *Document) canonical() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(d.content); err != nil { // the encoder sorts the keys of maps
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

// jsonValue converts a YAML node to a JSON value. It omits nulls, as [policy.Parse] does.
func jsonValue(n *yaml.Node, depth int) (any, error) {
	fail := func(format string, args ...any) (any, error) {
		return nil, fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
	}
	if depth > maxDepth {
		return fail("values nested more than %d deep", maxDepth)
	}
	switch n.Kind {
	case yaml.AliasNode:
		return fail("YAML aliases are not allowed in a signed document")
	case yaml.MappingNode:
		return mapping(n, depth)
	case yaml.SequenceNode:
		out := make([]any, 0, len(n.Content))
		for _, item := range n.Content {
			v, err := jsonValue(item, depth+1)
			if err != nil {
				return nil, err
			}
			out = append(out, v)
		}
		return out, nil
	}
	switch tag := n.ShortTag(); tag {
	case "!!null":
		return nil, nil
	case "!!str", "!!timestamp":
		return n.Value, nil
	case "!!bool":
		var v bool
		if err := n.Decode(&v); err != nil {
			return fail("%q: %v", n.Value, err)
		}
		return v, nil
	case "!!int":
		var v int64
		if err := n.Decode(&v); err != nil {
			return fail("%q: not a 64-bit integer", n.Value)
		}
		return json.Number(strconv.FormatInt(v, 10)), nil
	default:
		return fail("unsupported value of type %s", tag)
	}
}

func mapping(n *yaml.Node, depth int) (any, error) {
	out := make(map[string]any, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind != yaml.ScalarNode || key.ShortTag() != "!!str" {
			return nil, fmt.Errorf("line %d: keys of a signed document must be strings", key.Line)
		}
		if _, repeated := out[key.Value]; repeated {
			return nil, fmt.Errorf("line %d: %q is given twice", key.Line, key.Value)
		}
		v, err := jsonValue(n.Content[i+1], depth+1)
		if err != nil {
			return nil, err
		}
		out[key.Value] = v
	}
	// Nulls are removed only at the end, so that a repeated key is also detected if its first value is null.
	maps.DeleteFunc(out, func(_ string, v any) bool { return v == nil })
	return out, nil
}

// Subject returns the document's policy key and whether it is a shadow, without validating it.
func (d *Document) Subject() (policy.Key, bool) {
	meta, _ := d.content["metadata"].(map[string]any)
	spec, _ := d.content["spec"].(map[string]any)
	key := policy.Key{Kind: d.kind}
	key.Namespace, _ = meta["namespace"].(string)
	key.Name, _ = meta["name"].(string)
	if key.Kind == policy.KindPolicy || key.Kind == policy.KindGlobalPolicy {
		return key, spec["mode"] == policy.ModeShadow
	}
	return key, d.annotation(policy.ModeAnnotation) == policy.ModeShadow
}
