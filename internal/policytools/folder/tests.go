package folder

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// earlierKustomization is what earlier releases wrote beside the tests.
const earlierKustomization = `# These files are not Kubernetes objects. Flux and Kustomize skip them because of this empty list.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: []
`

// PrepareTests returns the file for the generated tests of a folder. Its name keeps "kubectl apply -R", Argo CD and Flux from
// taking it for a manifest. PrepareTests renames the files of earlier releases, and returns those that it renamed.
func PrepareTests(dir string) (file string, renamed []string, err error) {
	dir = filepath.Join(dir, "tests")
	if err := renameBases(filepath.Join(dir, generatedFolder)); err != nil {
		return "", nil, err
	}
	for _, name := range []string{"evidence.yaml", "inventory.json"} {
		base := func(name string) string { return filepath.Join(dir, generatedFolder, name+baseSuffix) }
		path := filepath.Join(dir, name)
		moved, err := moveUnlessPresent(path, manifest.AsTestFile(path))
		if err == nil {
			_, err = moveUnlessPresent(base(name), base(manifest.AsTestFile(name)))
		}
		if err != nil {
			return "", nil, err
		}
		if moved {
			renamed = append(renamed, path)
		}
	}

	path := filepath.Join(dir, "kustomization.yaml")
	text, err := ReadIfExists(path)
	if bytes.Equal(unixLines(text), []byte(earlierKustomization)) {
		err = os.Remove(path)
	}
	if err == nil && manifest.KustomizationOf(dir).Path == "" {
		err = hide(dir, "tests")
	}
	return filepath.Join(dir, "evidence"+manifest.TestSuffix), renamed, err
}

// moveUnlessPresent renames a file if it exists and its new name is free.
func moveUnlessPresent(from, to string) (moved bool, err error) {
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err = os.Rename(from, to); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
