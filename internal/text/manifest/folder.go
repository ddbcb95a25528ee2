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

// TestSuffix ends the names of tests and their inventory in a folder of policies. No other tool reads such files.
const TestSuffix = ".policytest"

// AsTestFile returns a path with TestSuffix in place of its extension.
func AsTestFile(path string) string { return strings.TrimSuffix(path, filepath.Ext(path)) + TestSuffix }

// Folder lists the .yaml, .yml, .json and [TestSuffix] files of a directory, sorted. Like kubectl, it ignores subdirectories. It
// omits [Patches], and also pipes and sockets, because reading them would block. A Helm chart is an error, because its
// templates must be rendered first.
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
		case ".yaml", ".yml", ".json", TestSuffix:
			isFile := e.Type().IsRegular() || isLink(dir, e)
			if isFile && !slices.Contains(patches, e.Name()) && !isSidecarFile(e.Name()) {
				out = append(out, filepath.Join(dir, e.Name()))
			}
		}
	}
	return out, nil
}

// isLink reports whether an entry is a link to a file. A broken link counts too, so that reading it reports the error.
func isLink(dir string, e os.DirEntry) bool {
	if e.Type() != os.ModeSymlink {
		return false
	}
	info, err := os.Stat(filepath.Join(dir, e.Name()))
	return err != nil || info.Mode().IsRegular()
}

// isSidecarFile reports whether a file contains the macOS attributes or the Emacs lock of another file.
func isSidecarFile(name string) bool {
	return strings.HasPrefix(name, "._") || strings.HasPrefix(name, ".#")
}

// Kustomization has the fields of a kustomization file that refer to other files.
type Kustomization struct {
	Path      string `yaml:"-"` // of the file
	Namespace string

	Resources, Bases, Components []string

	Patches   []struct{ Path string }
	Strategic []string                `yaml:"patchesStrategicMerge"`
	JSON      []struct{ Path string } `yaml:"patchesJson6902"`
}

// KustomizationOf reads the kustomization of a directory. It is zero if there is none.
func KustomizationOf(dir string) (k Kustomization) {
	for _, name := range []string{"kustomization.yaml", "kustomization.yml", "Kustomization"} {
		data, err := ReadFile(filepath.Join(dir, name))
		if err != nil || isTooLarge(data) {
			continue
		}
		if err := yaml.Unmarshal(data, &k); err == nil {
			k.Path = filepath.Join(dir, name)
			break
		}
	}
	return k
}

// Patches returns the files of a directory that its kustomization applies to other files. A patch looks like an object
// but is incomplete: a policy without its podSelector would select every pod.
func Patches(dir string) []string {
	// The other patches are inline or in another directory.
	return slices.DeleteFunc(patchPaths(dir), func(name string) bool { return !isFileOf(dir, name) })
}

func patchPaths(dir string) []string {
	k := KustomizationOf(dir)
	out := k.Strategic
	for _, p := range slices.Concat(k.Patches, k.JSON) {
		out = append(out, p.Path)
	}
	for i := range out {
		out[i] = filepath.Clean(out[i])
	}
	return out
}

// Elsewhere returns the resources that a directory's kustomization includes from other directories or from URLs.
func Elsewhere(dir string) []string {
	k := KustomizationOf(dir)
	included := slices.Concat(k.Resources, k.Bases, k.Components)
	return slices.DeleteFunc(included, func(name string) bool { return isFileOf(dir, filepath.Clean(name)) })
}

func isFileOf(dir, name string) bool {
	info, err := os.Stat(filepath.Join(dir, name))
	return err == nil && !info.IsDir() && filepath.Base(name) == name
}

// ChartError reports that a directory is a Helm chart, or contains the templates of one.
type ChartError struct{ Folder, Chart string }

func (e *ChartError) Error() string {
	return fmt.Sprintf("%s is a Helm chart; run: helm template %s", e.Folder, e.Chart)
}

// chartOf returns the directory of the chart if dir is a chart or its templates directory, and otherwise "".
func chartOf(dir string) string {
	exists := func(name string) bool { _, err := os.Stat(name); return err == nil }
	if exists(filepath.Join(dir, "Chart.yaml")) && exists(filepath.Join(dir, "templates")) {
		return dir
	}
	full, err := filepath.Abs(dir)
	if err == nil && filepath.Base(full) == "templates" && exists(filepath.Join(filepath.Dir(full), "Chart.yaml")) {
		return filepath.Join(dir, "..")
	}
	return ""
}

// neighbours matches the files of other tools that are stored with manifests and may have an apiVersion.
var neighbours = regexp.MustCompile(`^([Kk]ustomization\.ya?ml|Chart\.ya?ml|values.*\.ya?ml)$`)

// Neighbour reports whether a file belongs to another tool and contains no manifest, such as Helm's values, a
// kustomization, an editor's settings or a report. It returns false for an invalid manifest.
func Neighbour(name string, text []byte) bool {
	if neighbours.MatchString(filepath.Base(name)) {
		return true
	}
	if BeginsObject(text) { // avoids parsing a large dump of a cluster twice
		return false
	}
	hasContent := false
	for d := range Batches(text) {
		root, err := d.Root()
		if err != nil {
			brokenManifest := bytes.Contains(text, []byte("kind")) || bytes.Contains(text, []byte("apiVersion"))
			return !brokenManifest
		}
		if root == nil {
			continue
		}
		if resemblesObject(root, 0) {
			return false
		}
		hasContent = true
	}
	return hasContent
}

// BeginsObject reports whether the first key of a text is apiVersion or kind.
func BeginsObject(text []byte) bool { return beginsObject.Match(text) }

// beginsObject matches the first lines of most manifests.
var beginsObject = regexp.MustCompile(`^(?:---[^\n]*\n|#[^\n]*\n|\s)*\{?\s*"?(?:apiVersion|kind)"?\s*:`)

// resemblesObject reports whether a tree is a Kubernetes object or a list of them, even an invalid one.
func resemblesObject(n *yaml.Node, depth int) bool {
	switch n.Kind {
	case yaml.SequenceNode:
		return depth < 2 && slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return resemblesObject(c, depth+1) })
	case yaml.MappingNode:
		fields := 0
		for i := 0; i+1 < len(n.Content); i += 2 {
			switch strings.ToLower(n.Content[i].Value) {
			case "apiversion":
				return true
			case "kind", "metadata", "spec": // other formats have one of them too
				fields++
				if depth == 0 && fields > 1 {
					return true
				}
			case "items":
				if resemblesObject(n.Content[i+1], depth+1) {
					return true
				}
			}
		}
	}
	return false
}
