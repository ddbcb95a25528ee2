package folder

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// Up to v0.5.0, "protect --out" wrote modes into a Namespace manifest. Such a file is never deleted, because a
// controller would then prune the namespace with everything in it.
const namespaceFilePrefix = "00-namespace-"

// The annotations that keep Argo CD and Flux from deleting an object.
const (
	argoOptions = "argocd.argoproj.io/sync-options"
	fluxPrune   = "kustomize.toolkit.fluxcd.io/prune"
)

const retirement = "%s is a Namespace, so removing it can delete the namespace with everything in it; " +
	"it has annotations that keep Argo CD and Flux from pruning it. To retire it: commit it, wait until it is applied, " +
	"and remove it in a later commit; never remove it with kubectl delete or kubectl apply --prune"

// guardNamespaces protects the Namespace files in dir against pruning, and returns how to retire each.
func guardNamespaces(dir string) (notes []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if e.IsDir() || !strings.HasPrefix(e.Name(), namespaceFilePrefix) || filepath.Ext(e.Name()) != ".yaml" {
			continue
		}
		path := filepath.Join(dir, e.Name())
		found, err := editNamespaces(path, preventPruning)
		if err != nil {
			return nil, err
		}
		if found {
			notes = append(notes, fmt.Sprintf(retirement, quote.Text(path)))
		}
	}
	return notes, nil
}

// preventPruning adds the annotations against pruning, and reports whether any was missing.
func preventPruning(metadata *yaml.Node) bool {
	annotations := mapping(metadata, "annotations")

	// Prune applies when the file is removed, and Delete when the whole application is.
	options := strings.FieldsFunc(text(annotations, argoOptions), func(r rune) bool { return r == ',' || r == ' ' })
	options = slices.DeleteFunc(options, func(o string) bool {
		return strings.HasPrefix(o, "Prune=") || strings.HasPrefix(o, "Delete=")
	})
	forArgo := setText(annotations, argoOptions, strings.Join(append(options, "Prune=false", "Delete=false"), ","))
	forFlux := setText(annotations, fluxPrune, "disabled")
	return forArgo || forFlux
}

// editNamespaces calls edit with the metadata of each Namespace in a file, and writes the file if edit reports a
// change. Comments and other documents stay.
func editNamespaces(path string, edit func(metadata *yaml.Node) bool) (found bool, err error) {
	data, err := ReadIfExists(path)
	if err != nil {
		return false, err
	}

	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	changed := false
	for decoder := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		if err := decoder.Decode(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return false, fmt.Errorf("%s: %w; correct the file, but do not remove it: that can delete the namespace", path, err)
		}
		if object := doc.Content[0]; text(object, "kind") == "Namespace" {
			found = true
			changed = edit(mapping(object, "metadata")) || changed
		}
		if err := encoder.Encode(&doc); err != nil {
			return false, fmt.Errorf("%s: %w", path, err)
		}
	}
	if !changed {
		return found, nil
	}

	if err := encoder.Close(); err != nil {
		return false, fmt.Errorf("%s: %w", path, err)
	}
	return true, WriteFile(path, out.Bytes())
}

// field returns the value of a key in a mapping, or nil.
func field(parent *yaml.Node, key string) *yaml.Node {
	for i := 0; parent.Kind == yaml.MappingNode && i < len(parent.Content); i += 2 {
		if parent.Content[i].Value == key {
			return parent.Content[i+1]
		}
	}
	return nil
}

func text(parent *yaml.Node, key string) string {
	if value := field(parent, key); value != nil {
		return value.Value
	}
	return ""
}

// ensure returns the value of a key, and adds the key if it is missing.
func ensure(parent *yaml.Node, key string) *yaml.Node {
	if field(parent, key) == nil {
		parent.Content = append(parent.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{})
	}
	return field(parent, key)
}

// mapping returns the mapping under a key, ready for editing.
func mapping(parent *yaml.Node, key string) *yaml.Node {
	value := ensure(parent, key)
	if value.Kind == yaml.AliasNode {
		*value = yaml.Node{Kind: value.Alias.Kind, Content: slices.Clone(value.Alias.Content)}
	}
	if value.Kind != yaml.MappingNode {
		*value = yaml.Node{Kind: yaml.MappingNode}
	}
	return value
}

// setText sets the value of a key, and reports whether it differed.
func setText(parent *yaml.Node, key, value string) bool {
	differs := text(parent, key) != value
	ensure(parent, key).SetString(value)
	return differs
}

// MoveMode changes the mode of a service in the Namespace file of an earlier release, or removes it if mode is empty.
// That mode would outrank the one in its policy. It returns the file, or "" if none has a mode for the service.
func MoveMode(dir string, service identity.Service, mode string) (edited string, err error) {
	path := filepath.Join(dir, namespaceFilePrefix+filepath.Base(service.Namespace)+".yaml")
	key := kube.ModeAnnotationPrefix + service.Name
	_, err = editNamespaces(path, func(metadata *yaml.Node) bool {
		annotations := mapping(metadata, "annotations")
		i := slices.Index(annotations.Content, field(annotations, key))
		if i < 0 {
			return false
		}
		if mode == "" {
			annotations.Content = slices.Delete(annotations.Content, i-1, i+1)
		} else {
			setText(annotations, key, mode)
		}
		edited = path
		return true
	})
	return edited, err
}
