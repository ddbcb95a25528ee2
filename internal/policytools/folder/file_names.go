package folder

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// FileNames assigns a file to each policy: the file that already contains it, otherwise NAMESPACE-NAME.yaml, or
// NAMESPACE_NAME.yaml on a collision. Kubernetes names cannot contain an underscore.
type FileNames struct {
	dir    string
	fileOf map[policy.Key]string // base names
	used   map[string]bool

	Policies []*policy.Policy // in the folder
}

// NewFileNames indexes the policies in dir, which need not exist.
func NewFileNames(dir string) (*FileNames, error) {
	n := &FileNames{dir: dir, fileOf: map[policy.Key]string{}, used: map[string]bool{}}
	paths, err := manifest.Folder(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	}
	if err != nil {
		return nil, fmt.Errorf("write policies: %w", err)
	}
	files, err := readAll(paths, &manifest.Budget{})
	if err != nil {
		return nil, fmt.Errorf("write policies: %w", err)
	}
	for _, f := range files {
		n.used[filepath.Base(f.Name)] = true
		list, err := policy.ParseAmong(f.Name, []byte(f.Data))
		if err != nil {
			continue // the name of an invalid file stays reserved, so that the file is not overwritten
		}
		for _, p := range list {
			n.fileOf[p.Key()] = filepath.Base(f.Name)
			n.Policies = append(n.Policies, &p)
		}
	}
	return n, nil
}

// Path returns the file for a policy, and assigns one if it has none.
func (n *FileNames) Path(key policy.Key) string {
	name, assigned := n.fileOf[key]
	if !assigned {
		name = cmp.Or(key.Namespace, "cluster") + "-" + key.Name + ".yaml"
		if n.used[name] {
			name = key.Namespace + "_" + key.Name + ".yaml"
		}
		n.fileOf[key] = name
		n.used[name] = true
	}
	return filepath.Join(n.dir, name)
}
