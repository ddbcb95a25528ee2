package folder

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// kubectl reads every file with the extension of a manifest, also in hidden directories.
func TestMergeBasesAreNoManifests(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.yaml", ".generated/a.yaml", ".generated/other.yaml"} { // of an earlier version
		if err := WriteFile(filepath.Join(dir, name), []byte("old\n")); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a.yaml", "b.yaml"} {
		if err := WriteGenerated(io.Discard, filepath.Join(dir, name), name, nil, []byte("new\n")); err != nil {
			t.Fatal(err)
		}
	}
	if text, _ := ReadIfExists(filepath.Join(dir, "a.yaml")); string(text) != "new\n" {
		t.Errorf("a.yaml is %q; want it updated from its earlier base", text)
	}
	hidden, _ := fs.Glob(os.DirFS(dir), ".generated/*")
	want := []string{".generated/Kustomization", ".generated/a.yaml.base", ".generated/b.yaml.base", ".generated/other.yaml.base"}
	if !slices.Equal(hidden, want) {
		t.Errorf("got %q, want %q", hidden, want)
	}
}
