package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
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
