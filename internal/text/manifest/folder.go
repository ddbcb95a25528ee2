package manifest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Folder lists the .yaml, .yml and .json files of a folder, sorted, and not those of folders in it, as
// kubectl does. A Helm chart is an error: its templates are no manifests yet. [Patches] are left out, and so
// are pipes and sockets, which would be waited for.
func Folder(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, err
	}
	if chart := chartOf(dir); chart != "" {
		return nil, &ChartError{dir, chart}
	}
	patches := Patches(dir)
	var out []string
	for _, e := range entries {
		switch strings.ToLower(filepath.Ext(e.Name())) {
		case ".yaml", ".yml", ".json":
			if (e.Type().IsRegular() || isLink(dir, e)) && !slices.Contains(patches, e.Name()) && !isCompanion(e.Name()) {
				out = append(out, filepath.Join(dir, e.Name()))
			}
		}
	}
	return out, nil
}

// isLink says whether an entry is a link to a file, or to nothing, which who reads it tells of.
func isLink(dir string, e os.DirEntry) bool {
	if e.Type() != os.ModeSymlink {
		return false
	}
	info, err := os.Stat(filepath.Join(dir, e.Name()))
	return err != nil || info.Mode().IsRegular()
}

// isCompanion knows what lies beside a file and has its name: macOS's attributes, and Emacs's lock.
func isCompanion(name string) bool {
	return strings.HasPrefix(name, "._") || strings.HasPrefix(name, ".#")
}

// kustomization is what a folder's kustomization takes in beside the folder's own manifests.
type kustomization struct {
	Resources, Bases, Components []string

	Patches   []struct{ Path string }
	Strategic []string                `yaml:"patchesStrategicMerge"`
	JSON      []struct{ Path string } `yaml:"patchesJson6902"`
}

func kustomizationOf(dir string) (k kustomization) {
	for _, name := range []string{"kustomization.yaml", "kustomization.yml", "Kustomization"} {
		if data, err := os.ReadFile(filepath.Join(dir, name)); err == nil && yaml.Unmarshal(data, &k) == nil {
			break
		}
	}
	return k
}

// Patches names the files of a folder that its kustomization applies to others. Each looks like an object
// and is a part of one: a policy without its podSelector would be about everybody.
func Patches(dir string) []string {
	return slices.DeleteFunc(patchPaths(dir), func(name string) bool { return !isFileOf(dir, name) }) // inline, or in another directory
}

func patchPaths(dir string) []string {
	k := kustomizationOf(dir)
	out := k.Strategic
	for _, p := range slices.Concat(k.Patches, k.JSON) {
		out = append(out, p.Path)
	}
	for i := range out {
		out[i] = filepath.Clean(out[i])
	}
	return out
}

// Elsewhere names what a folder's kustomization takes from other folders and from the network.
func Elsewhere(dir string) []string {
	k := kustomizationOf(dir)
	return slices.DeleteFunc(slices.Concat(k.Resources, k.Bases, k.Components), func(name string) bool { return isFileOf(dir, filepath.Clean(name)) })
}

func isFileOf(dir, name string) bool {
	info, err := os.Stat(filepath.Join(dir, name))
	return err == nil && !info.IsDir() && filepath.Base(name) == name
}

// ChartError says that a folder is a Helm chart, or the templates of one.
type ChartError struct{ Folder, Chart string }

func (e *ChartError) Error() string {
	return fmt.Sprintf("%s is a Helm chart; run: helm template %s", e.Folder, e.Chart)
}

// chartOf is the chart that a folder is, or is the templates of; "": of none.
func chartOf(dir string) string {
	is := func(name string) bool { _, err := os.Stat(name); return err == nil }
	if is(filepath.Join(dir, "Chart.yaml")) && is(filepath.Join(dir, "templates")) {
		return dir
	}
	if full, err := filepath.Abs(dir); err == nil && filepath.Base(full) == "templates" && is(filepath.Join(filepath.Dir(full), "Chart.yaml")) {
		return filepath.Join(dir, "..")
	}
	return ""
}

// neighbours are files of other tools that lie beside manifests and may have an apiVersion.
var neighbours = regexp.MustCompile(`^([Kk]ustomization\.ya?ml|Chart\.ya?ml|values.*\.ya?ml)$`)

// Neighbour says whether a file of a folder belongs to another tool and holds no manifest: Helm's values, a
// kustomization, an editor's settings, a report. A manifest with a mistake in it is none.
func Neighbour(name string, text []byte) bool {
	if neighbours.MatchString(filepath.Base(name)) {
		return true
	}
	if beginsObject.Match(text) { // without reading a dump of a cluster twice
		return false
	}
	something := false
	for _, d := range Split(text) {
		root, err := d.Root()
		if err != nil {
			return !bytes.Contains(text, []byte("kind")) && !bytes.Contains(text, []byte("apiVersion"))
		}
		if something = something || root != nil; root != nil && meansObject(root, 0) {
			return false
		}
	}
	return something
}

// beginsObject knows most manifests by their first lines.
var beginsObject = regexp.MustCompile(`^(?:---[^\n]*\n|#[^\n]*\n|\s)*\{?\s*"?(?:apiVersion|kind)"?\s*:`)

// meansObject says whether a tree is a Kubernetes object or holds a list of them, mistakes in it included.
func meansObject(n *yaml.Node, depth int) bool {
	switch n.Kind {
	case yaml.SequenceNode:
		return depth < 2 && slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return meansObject(c, depth+1) })
	case yaml.MappingNode:
		fields := 0
		for i := 0; i+1 < len(n.Content); i += 2 {
			switch strings.ToLower(n.Content[i].Value) {
			case "apiversion":
				return true
			case "kind", "metadata", "spec": // other formats have one of them too
				if fields++; depth == 0 && fields > 1 {
					return true
				}
			case "items":
				if meansObject(n.Content[i+1], depth+1) {
					return true
				}
			}
		}
	}
	return false
}
