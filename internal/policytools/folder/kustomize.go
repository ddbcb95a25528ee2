package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// checkKustomization describes the policy files that the kustomization of a folder would leave out or alter.
func checkKustomization(dir string) (notes []string) {
	k := manifest.KustomizationOf(dir)
	if k.Path == "" {
		return nil
	}

	listed := map[string]bool{}
	for _, name := range k.Resources {
		path := filepath.Join(dir, name)
		listed[path] = true
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && filepath.Dir(name) == "." {
			notes = append(notes, fmt.Sprintf("%s lists %s, which does not exist; remove it from resources", k.Path, name))
		}
	}

	paths, _ := manifest.Folder(dir) // errors are those of the command that has written it
	for _, path := range paths {
		data, _ := manifest.ReadFile(path)
		list, _ := policy.ParseAmong(path, data)
		if len(list) > 0 && !listed[path] {
			notes = append(notes, fmt.Sprintf("%s lacks %s, so that file is not applied; add it to resources", k.Path, filepath.Base(path)))
		}
		for _, p := range list {
			if k.Namespace != "" && p.Namespace != "" && p.Namespace != k.Namespace && !policytext.OmitsNamespace(p.Text) {
				notes = append(notes, fmt.Sprintf("%s would move %s into namespace %s; apply %s from another folder",
					k.Path, p.Key(), k.Namespace, filepath.Base(path)))
			}
		}
	}
	return notes
}

// hide keeps "kustomize create --autodetect", which ignores suffixes, from listing the files of a subfolder. The
// kustomization has no suffix, so that "kubectl apply -R" and Argo CD skip it.
func hide(dir, content string) error {
	path := filepath.Join(dir, "Kustomization")
	if text, err := ReadIfExists(path); text != nil || err != nil {
		return err
	}
	return WriteFile(path, []byte("# These files are "+content+", not manifests.\nresources: []\n"))
}
