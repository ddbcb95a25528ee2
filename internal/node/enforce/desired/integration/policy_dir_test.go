package desired_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestPolicyFolderByHand edits the directory while the daemon runs. Each step writes files ("" removes one, and a list
// of names is a file with these policies), and lists the active policies and rejected files. No mistake removes an
// active policy.
func TestPolicyFolderByHand(t *testing.T) {
	t.Parallel()
	now := time.Now()
	dir := t.TempDir()
	folder := filepath.Join(dir, "policies")
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	d := nodetest.New(t, dir, &now)
	for _, step := range []struct {
		name    string
		write   map[string]string
		active  string
		refused string
	}{
		{"two files", map[string]string{"b.yaml": "web cart", "d.yaml": "db"}, "cart@b web@b db@d", ""},
		{"emptied", map[string]string{"b.yaml": "\n"}, "cart@b web@b db@d", "b"},
		{"written", map[string]string{"b.yaml": "web cart"}, "cart@b web@b db@d", ""},
		{"a copy that sorts first", map[string]string{"a.yaml": "web"}, "cart@b web@b db@d", "a"},
		{"the original edited beside it", map[string]string{"b.yaml": "web cart ad"}, "ad@b cart@b web@b db@d", "a"},
		{"the original removed", map[string]string{"b.yaml": ""}, "web@a db@d", ""},
		{"moved: first into the new file", map[string]string{"c.yaml": "web ad"}, "web@a db@d", "c"},
		{"moved: then out of the old one", map[string]string{"a.yaml": "cart"}, "cart@a ad@c web@c db@d", ""},
		{"both take the other's", map[string]string{"a.yaml": "cart web", "c.yaml": "ad web cart"}, "cart@a ad@c web@c db@d", "a c"},
		{"settled", map[string]string{"a.yaml": "cart web", "c.yaml": "ad"}, "cart@a web@a ad@c db@d", ""},
		{"capitals, and editors' files beside", map[string]string{"E.YAML": "mail", ".a.yaml.swp": "x", ".#a.yaml": "x", "a.yaml~": "x"}, "cart@a web@a ad@c db@d mail@E.YAML", ""},
	} {
		for name, holds := range step.write {
			var text strings.Builder
			for _, p := range strings.Fields(holds) {
				text.WriteString(fixture.Allowing(p, "web").Data + "\n---\n")
			}
			err := os.WriteFile(filepath.Join(folder, name), []byte(text.String()), 0o644)
			if holds == "" {
				err = os.Remove(filepath.Join(folder, name))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		desired.ReloadPolicies(d.Desired)
		held := d.Desired.Snapshot().Policies.ByRef
		var active []string
		for s, h := range held {
			active = append(active, s.Name+"@"+strings.TrimSuffix(filepath.Base(h.From), ".yaml"))
		}
		want := strings.Fields(step.active)
		slices.Sort(active)
		slices.Sort(want)
		var refused []string
		_, errs := d.Health.Problems()
		for _, text := range errs {
			path, _, _ := strings.Cut(text, ":")
			refused = append(refused, strings.TrimSuffix(filepath.Base(path), ".yaml"))
		}
		if !slices.Equal(active, want) || strings.Join(refused, " ") != step.refused {
			t.Errorf("%s: active %v, want %v; refused %v, want %q: %v", step.name, active, want, refused, step.refused, errs)
		}
		n := d.Desired.Snapshot().Generation
		if desired.ReloadPolicies(d.Desired); d.Desired.Snapshot().Generation != n {
			t.Errorf("%s: another generation without a change", step.name)
		}
	}
}

// TestPolicyDirWarnings verifies that the status warns about files whose selectors or names match nothing.
func TestPolicyDirWarnings(t *testing.T) {
	now, dir := time.Now(), t.TempDir()
	folder := filepath.Join(dir, "policies")
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	d := nodetest.New(t, dir, &now)
	for _, app := range []string{"cart", "web"} {
		d.Index.Upsert(identity.Workload{ID: app, Namespace: "shop", Name: app + "-1", Labels: identity.Labels{"app": app}, Source: identity.SourceInventory,
			Ports: []identity.ContainerPort{{Name: "http", Protocol: identity.TCP, Port: 8080}}})
	}
	for _, tt := range []struct{ old, new, want string }{
		{"", "", ""},
		{"namespace: shop", "namespace: shpo", `no workload of namespace shpo is known; did you mean "shop"?`},
		{"app: web", "app: wbe", "no workload has label app=wbe; app=web is in use"},
		{"port: 8080", "port: htpt", `TCP port named "htpt"`},
	} {
		if err := os.WriteFile(filepath.Join(folder, "cart.yaml"), []byte(strings.Replace(fixture.CartOnly, tt.old, tt.new, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
		desired.ReloadPolicies(d.Desired)
		got := strings.Join(d.Desired.PolicyDirWarnings(d.Desired.Snapshot().Policies, d.Index.View()), "\n")
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%q for %q: status says %q, want %q", tt.new, tt.old, got, tt.want)
		}
	}
}

const cartOfLaterRelease = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: cart, namespace: shop}\n" +
	"spec:\n  podSelector: {matchLabels: {app: cart}}\n  laterField: true\n"

// A stored file that only a later release can read is reported for the workloads that it selects, until it is replaced.
func TestUnreadableStoredFile(t *testing.T) {
	t.Parallel()
	now, dir := time.Now(), t.TempDir()
	path := filepath.Join(dir, "policies", "cart.yaml")
	text := []byte(cartOfLaterRelease)
	d := nodetest.New(t, dir, &now)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644),
		d.Store.PutFiles(store.FolderPolicies, map[string][]byte{path: text}), d.Store.Close()); err != nil {
		t.Fatal(err)
	}
	d = nodetest.New(t, dir, &now)
	desired.ReloadPolicies(d.Desired)
	if s := d.Desired.Snapshot(); s.UnreadableFor("cart-1") != path || s.UnreadableFor("web-1") != "" {
		t.Fatalf("unreadable: %+v, want %s for cart only", s.Unreadable, path)
	}
	if err := os.WriteFile(path, []byte(fixture.Allowing("cart", "web").Data+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	desired.ReloadPolicies(d.Desired)
	if s := d.Desired.Snapshot(); len(s.Unreadable) != 0 || len(s.Policies.ByRef) != 1 {
		t.Errorf("after replacing it: %d policies, unreadable: %+v", len(s.Policies.ByRef), s.Unreadable)
	}
}

// Files that changed while the daemon was down need a signature like any other change. Active policies stay active.
func TestPolicyDirSignaturesAtStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	folder := filepath.Join(dir, "policies")
	write := func(name, text string) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(filepath.Join(folder, name), []byte(text+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	write("kept.yaml", fixture.Allowing("kept", "web").Data)
	write("edited.yaml", fixture.Allowing("before", "web").Data)
	d := nodetest.Open(t, dir, time.Now)
	later := filepath.Join(folder, "later.yaml")
	stored, err := d.Store.Files(store.FolderPolicies)
	if err != nil {
		t.Fatal(err)
	}
	stored[later] = []byte(cartOfLaterRelease)
	if err := errors.Join(d.Store.PutFiles(store.FolderPolicies, stored), d.Store.Close()); err != nil {
		t.Fatal(err)
	}

	team := fixture.NewSigner(1)
	write("edited.yaml", fixture.Allowing("after", "web").Data)
	write("later.yaml", fixture.Allowing("cart", "web").Data)
	write("signed.yaml", team.At(t, 1, fixture.Allowing("signed", "web").Data))
	write("unsigned.yaml", fixture.Allowing("unsigned", "web").Data)
	d = nodetest.Open(t, dir, time.Now, func(c *config.Config) {
		c.Cluster = &config.Cluster{Unsigned: config.UnsignedRefuse, Trust: []config.PublicKey{team.Public()}}
	})
	for _, when := range []string{"start", "reload"} {
		var active []string
		for ref := range d.Desired.Snapshot().Policies.ByRef {
			active = append(active, ref.Name)
		}
		slices.Sort(active)
		if want := []string{"before", "kept", "signed"}; !slices.Equal(active, want) {
			t.Errorf("after the %s: active %v, want %v", when, active, want)
		}
		if unreadable := d.Desired.Snapshot().Unreadable; len(unreadable) != 1 || unreadable[0].Key != later {
			t.Errorf("after the %s: unreadable %+v, want %s, whose replacement is not signed", when, unreadable, later)
		}
		_, errs := d.Health.Problems()
		for _, name := range []string{"edited.yaml", "later.yaml", "unsigned.yaml"} {
			refuses := func(text string) bool {
				return strings.Contains(text, name) && strings.Contains(text, "unsigned: refuse")
			}
			if !slices.ContainsFunc(errs, refuses) {
				t.Errorf("after the %s: %s is not reported as refused: %q", when, name, errs)
			}
		}
		desired.ReloadPolicies(d.Desired)
	}
}
