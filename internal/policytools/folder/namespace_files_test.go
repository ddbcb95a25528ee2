package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// folder creates a directory with files, by name.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func wantFile(t *testing.T, dir, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
		t.Errorf("%s is\n%s(error: %v), want\n%s", name, got, err, want)
	}
}

func TestNamespaceFileIsGuardedAgainstPruning(t *testing.T) {
	const (
		head  = "# ours\napiVersion: v1\nkind: Namespace\nmetadata:\n  name: shop\n"
		key   = "  annotations:\n"
		mode  = "    mode.bulkhead.dev/db: enforce\n"
		argo  = "    argocd.argoproj.io/sync-options: "
		guard = "Prune=false,Delete=false\n    kustomize.toolkit.fluxcd.io/prune: disabled\n"
		other = "---\nkind: ConfigMap\n"
	)
	for name, c := range map[string]struct{ before, after string }{
		"as written":        {head + key + mode, head + key + mode + argo + guard},
		"no annotations":    {head, head + key + argo + guard},
		"empty annotations": {head + key, head + key + argo + guard},
		"other options":     {head + key + argo + "Prune=confirm, Validate=false\n", head + key + argo + "Validate=false," + guard},
		"other documents":   {head + other, head + key + argo + guard + other},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t, map[string]string{"00-namespace-shop.yaml": c.before, "namespace.yaml": head})
			for range 2 {
				notes, err := Finish(dir)
				if err != nil || len(notes) != 1 || !strings.Contains(notes[0], "To retire it") {
					t.Errorf("got %q, %v; want how to retire the file", notes, err)
				}
				wantFile(t, dir, "00-namespace-shop.yaml", c.after)
				wantFile(t, dir, "namespace.yaml", head)
			}
		})
	}
}

func TestInvalidNamespaceFileStays(t *testing.T) {
	dir := folder(t, map[string]string{"00-namespace-shop.yaml": "kind: [\n"})
	if _, err := Finish(dir); err == nil || !strings.Contains(err.Error(), "00-namespace-shop.yaml") {
		t.Errorf("got %v, want an error that names the file", err)
	}
	wantFile(t, dir, "00-namespace-shop.yaml", "kind: [\n")
}

func TestModeLeavesNamespaceFile(t *testing.T) {
	const kept = "kind: Namespace\nmetadata:\n  annotations:\n    mode.bulkhead.dev/web: alert\n"
	dir := folder(t, map[string]string{"00-namespace-shop.yaml": kept + "    mode.bulkhead.dev/db: alert\n"})
	for _, s := range []identity.Service{{Namespace: "shop", Name: "db"}, {Namespace: "shop", Name: "api"}, {Namespace: "pay", Name: "web"}} {
		if path, err := MoveMode(dir, s, ""); err != nil || (path != "") != (s.Name == "db") {
			t.Errorf("%s: got %q, %v; want an edit only for shop/db", s, path, err)
		}
	}
	wantFile(t, dir, "00-namespace-shop.yaml", kept)
}
