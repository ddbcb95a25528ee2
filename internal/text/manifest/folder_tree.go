package manifest

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// Tree is [Folder] for a directory and its subdirectories, except hidden ones and symbolic links.
// It returns the Helm charts and Kustomize patches below root separately, because they need rendering.
func Tree(root string) (files, skipped []string, err error) {
	patches := map[string]bool{}
	root = filepath.Clean(root) + string(filepath.Separator) // follows root if it is a link
	err = filepath.WalkDir(root, func(dir string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		if dir != root && strings.HasPrefix(e.Name(), ".") {
			return fs.SkipDir
		}
		names, err := Folder(dir)
		var chart *ChartError
		if errors.As(err, &chart) && dir != root {
			skipped = append(skipped, dir)
			return fs.SkipDir
		}
		for _, name := range patchPaths(dir) {
			if path := filepath.Join(dir, name); isFileOf(filepath.Split(path)) {
				patches[path] = true
				skipped = append(skipped, path)
			}
		}
		files = append(files, names...)
		return err
	})
	return slices.DeleteFunc(files, func(name string) bool { return patches[name] }), skipped, err
}
