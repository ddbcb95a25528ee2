package daemon

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestServiceStartsWithLastValidConfig(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.within = []string{"env", "STATE_DIRECTORY=" + n.dir}
	if p := n.spawn(n.config("defaultMode: typo")); p.ended() == nil {
		t.Fatal("a first start accepts an invalid configuration")
	}

	valid := []string{"defaultMode: enforce", "onDeny: Reject"}
	d, cart, bad := n.victim(valid...)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	warns := func() bool {
		s, err := d.client.Status(ctx)
		n.must(err)
		return slices.ContainsFunc(s.WarningDetails, func(w api.Warning) bool { return w.Kind == api.WarningConfig })
	}
	for line, place := range map[string]string{"defaultMode: typo": "bulkheadd.yaml:8:", "group: no-such-group": "no-such-group"} {
		d.kill()
		d = n.start(line)
		d.awaitAlertWith("invalid-config", place)
		n.must(bad.isDenied(cart.v4, 8080))
		if !warns() {
			t.Errorf("%s: the status has no warning", line)
		}
	}

	d.kill()
	d = n.start(valid...)
	list, err := d.client.Alerts(ctx, "invalid-config", 0)
	if text := fmt.Sprintf("%s", list); err != nil || strings.Count(text, `"acked"`) != len(list) || warns() {
		t.Errorf("after the repair: %s, %v; warning: %t", text, err, warns())
	}
	if info, err := os.Stat(filepath.Join(n.dir, "last-valid-bulkheadd.yaml")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the copy: %v, %v; want one that only its owner can read", info, err)
	}
}

func TestEmptyConfigKeepsLastValid(t *testing.T) {
	const enforce = "defaultMode: enforce\n"
	for _, tt := range []struct {
		last, text string
		keeps      bool
	}{
		{enforce, "", true},
		{enforce, " \n\r\n", true},
		{enforce, "# defaultMode: enforce\n", true},
		{enforce, "\ufeff", true},
		{enforce, "---\n...\n", true},
		{enforce, "null\n", true},
		{enforce, "{}\n", false},
		{"", "", false},
		{"# nothing yet\n", "\n", false},
	} {
		dir := t.TempDir()
		t.Setenv("STATE_DIRECTORY", dir)
		f := configFile{path: filepath.Join(dir, "a.yaml")}
		err := errors.Join(os.WriteFile(f.path, []byte(tt.text), 0o600), os.WriteFile(f.lastValid(), []byte(tt.last), 0o600))
		started, startErr := f.loadForStart()
		other, otherErr := configOf(new(flag.FlagSet), f.path)
		if err := errors.Join(err, startErr, otherErr, started.keep()); err != nil {
			t.Fatalf("%q after %q: %v", tt.text, tt.last, err)
		}

		wantMode, wantCopy := policy.Learn, tt.text
		if tt.keeps {
			wantMode, wantCopy = policy.Enforce, tt.last
		}
		if started.DefaultMode != wantMode || other.DefaultMode != wantMode || (started.invalid != nil) != tt.keeps {
			t.Errorf("%q after %q: the daemon has the mode %v and reports %v, and its subcommands have %v; want %v",
				tt.text, tt.last, started.DefaultMode, started.invalid, other.DefaultMode, wantMode)
		}
		if kept, err := os.ReadFile(f.lastValid()); err != nil || string(kept) != wantCopy {
			t.Errorf("%q after %q: the copy is %q, %v; want %q", tt.text, tt.last, kept, err, wantCopy)
		}
	}
}

func TestBrokenLinkKeepsLastValid(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("STATE_DIRECTORY", dir)
	f := configFile{path: filepath.Join(dir, "a.yaml")}
	if err := errors.Join(os.Symlink("missing.yaml", f.path), os.WriteFile(f.lastValid(), []byte("defaultMode: enforce\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if started, err := f.loadForStart(); err != nil || started.DefaultMode != policy.Enforce || started.invalid == nil {
		t.Errorf("got the mode %v, the report %v and the error %v; want the last valid mode and a report", started.DefaultMode, started.invalid, err)
	}
}

func TestCheckConfigWarnsOfEmptyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.yaml")
	for text, want := range map[string]bool{"": true, "# a comment": true, "{}": false} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var stderr strings.Builder
		code := Main([]string{"--check-config", "--config", path}, io.Discard, &stderr)
		if code != 0 || strings.Contains(stderr.String(), "is empty") != want {
			t.Errorf("%q: exit code %d, and %q; want 0, and a warning: %t", text, code, &stderr, want)
		}
	}
}

func TestCheckConfigIgnoresLastValid(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("STATE_DIRECTORY", dir)
	for name, text := range map[string]string{"a.yaml": "defaultMode: typo", "last-valid-a.yaml": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	if code := Main([]string{"--check-config", "--config", filepath.Join(dir, "a.yaml")}, &out, &out); code != 1 {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
