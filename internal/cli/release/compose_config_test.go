//go:build compose

package release_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// TestSameAsComposeConfig compares the report for the files of a project with that for the output of the real Compose.
// Each line of the archive's comment is one run: variables, and then the files in the order of their -f flags.
func TestSameAsComposeConfig(t *testing.T) {
	compose := []string{"docker-compose"}
	if exec.Command("docker", "compose", "version").Run() == nil {
		compose = []string{"docker", "compose"}
	}
	archive, err := txtar.ParseFile("testdata/compose.txtar")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "shop")
	if err := txtar.Write(archive, dir); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)

	for line := range strings.Lines(string(archive.Comment)) {
		t.Run(strings.TrimSpace(line), func(t *testing.T) {
			args := slices.Clone(compose[1:])
			var files []api.File
			for word := range strings.FieldsSeq(line) {
				if name, value, isVariable := strings.Cut(word, "="); isVariable {
					t.Setenv(name, value)
					continue
				}
				text, err := os.ReadFile(word)
				if err != nil {
					t.Fatal(err)
				}
				files = append(files, api.File{Name: word, Data: string(text)})
				args = append(args, "-f", word)
			}

			got := reportFor(t, files...)
			for _, format := range []string{"yaml", "json"} {
				cmd := exec.Command(compose[0], append(args, "config", "--format", format)...)
				cmd.Stderr = t.Output()
				rendered, err := cmd.Output()
				if err != nil {
					t.Fatal(err)
				}
				if want := reportFor(t, api.File{Name: "-", Data: string(rendered)}); got != want {
					t.Errorf("got %s\nwant, as for %s: %s", got, format, want)
				}
			}
		})
	}
}

// reportFor checks files against a closed namespace. It omits the unknowns about files, of which rendering leaves no trace.
func reportFor(t *testing.T, files ...api.File) string {
	t.Helper()
	read := func(files ...api.File) *release.Manifests {
		m, err := release.Read(t.Context(), release.Input{Files: files})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	world, err := release.FromFiles(read(api.File{Name: "wall", Data: wall}))
	if err != nil {
		t.Fatal(err)
	}
	r, err := release.Check(read(files...), world, release.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Denied) == 0 {
		t.Fatal("got no denied call, want a project that has some")
	}

	r.Unknowns = slices.DeleteFunc(r.Unknowns, func(u declared.Unknown) bool { return u.Kind == declared.UnknownFile })
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
