package kube

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// ParseManifests reads one file of Kubernetes manifests in YAML or JSON, with any number of documents and Lists. It
// reads Namespaces, Nodes, Pods, Services, their endpoints and pod controllers, keeps policies unparsed, and names
// other kinds in Notes. It does not validate fields that it does not need.
//
// Errors have the form "file:line: message" and are joined. The inventory is then nil.
func ParseManifests(name string, data []byte) (*Inventory, error) {
	l := newLoader()
	l.plain = true // daemons read their stored inventory with this function, so it must stay lenient
	l.add(name, data)
	return l.finish()
}

// ReadFiles reads manifests from files and directories as one stream. If an object occurs twice, the later one replaces
// the earlier. Files of other tools in a directory are skipped. Notes reports both.
func ReadFiles(paths ...string) (*Inventory, error) {
	l := newLoader()
	for _, path := range paths {
		files, err := manifestFiles(path)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			data, err := manifest.ReadFile(f)
			if err != nil {
				return nil, err
			}
			inDirectory := f != path
			if inDirectory && belongsToOtherTool(f, data) {
				l.inv.Notes = append(l.inv.Notes, f+": no Kubernetes object; left out")
				continue
			}
			l.add(f, data)
		}
	}
	return l.finish()
}

func belongsToOtherTool(file string, data []byte) bool {
	text, err := manifest.Text(file, data)
	return err == nil && manifest.Neighbour(file, text)
}

// manifestFiles returns the path itself, or the manifests in a directory without its hidden files.
func manifestFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	files, err := manifest.Folder(path)
	return slices.DeleteFunc(files, func(f string) bool { return strings.HasPrefix(filepath.Base(f), ".") }), err
}
