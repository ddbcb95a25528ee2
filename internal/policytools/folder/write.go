package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Read returns the files of a folder and its subfolders that have policies. The folder need not exist.
func Read(dir string) (out []api.File, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	paths, _, err := manifest.Tree(dir)
	if err != nil {
		return nil, err
	}

	files, err := readAll(paths, &manifest.Budget{})
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		path, data := f.Name, []byte(f.Data)
		if manifest.Neighbour(path, data) {
			continue
		}
		list, err := policy.ParseAmong(path, data)
		if err != nil {
			return nil, err
		}
		if len(list) > 0 {
			out = append(out, f)
		}
	}
	return out, nil
}

// Write makes edits in the files of a folder, and returns the files that it wrote or removed. A new policy gets a file. An
// edit of a policy that the folder does not have is an error, because deleting a copy would delete the original. If any
// edit fails, no file is changed.
func Write(dir string, edits []api.PolicyText) (paths []string, err error) {
	files, err := Read(dir)
	if err != nil {
		return nil, err
	}
	names, err := NewFileNames(dir)
	if err != nil {
		return nil, err
	}

	docs := splitFiles(files)
	changed := map[string]string{}
	edited := map[string]bool{}
	for _, e := range edits {
		key := policy.Key(e.PolicyName)
		path, err := docs.edit(key, func(document string) (string, error) { return policytext.Carry(e.Before, e.After, document) })
		switch {
		case errors.Is(err, policytext.ErrNotFound) && (e.Before == "" || MayBeCarrier(key) && e.After != ""):
			changed[names.Path(key)] = e.After
		case errors.Is(err, policytext.ErrNotFound) && e.After == "" && isSeparate(e.Before):
			// A live command added it beside the folder's policies. The caller prints how to delete it.
		case errors.Is(err, policytext.ErrNotFound):
			return nil, fmt.Errorf("%s is not in %s; nothing was written", key, dir)
		case err != nil:
			return nil, fmt.Errorf("%s: %w; nothing was written", path, err)
		default:
			edited[path] = true
		}
	}
	for path := range edited {
		changed[path] = docs.text(path)
	}

	var writes []api.File
	var empty []string
	paths = slices.Sorted(maps.Keys(changed))
	for _, path := range paths {
		if strings.TrimSpace(changed[path]) == "" {
			empty = append(empty, path)
		} else {
			writes = append(writes, api.File{Name: path, Data: changed[path]})
		}
	}
	if err := WriteFiles(writes...); err != nil {
		return nil, err
	}
	for _, path := range empty {
		if err := os.Remove(path); err != nil {
			return nil, &writeError{err}
		}
	}
	return paths, nil
}

func isSeparate(text string) bool {
	p, _ := policytext.Parse(text)
	return policytext.IsSeparate(p)
}

// MayBeCarrier reports whether a policy has the name of one that only sets the mode of a service. [Write] adds such a
// policy to a folder that lacks it.
func MayBeCarrier(key policy.Key) bool {
	return key.Kind == policy.KindPolicy && strings.HasPrefix(key.Name, "workload-mode.")
}

// Edit changes the document of a policy in the file that has it, and returns that file. It prefers a document that names the
// policy's namespace to one that leaves it to kubectl or Kustomize.
func Edit(files []api.File, key policy.Key, edit func(document string) (string, error)) (api.File, error) {
	for _, omitsNamespace := range []bool{false, true} {
		for i := range files {
			text, err := policytext.Replace(files[i].Data, key, func(document string) (string, error) {
				if policytext.OmitsNamespace(document) != omitsNamespace {
					return "", policytext.ErrNotFound
				}
				return edit(document)
			})
			if !errors.Is(err, policytext.ErrNotFound) {
				files[i].Data = text
				return files[i], err
			}
		}
	}
	return api.File{}, policytext.ErrNotFound
}
