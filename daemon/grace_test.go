package daemon

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func TestGraceFollowsEnforcement(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stateDir := filepath.Join(n.dir, "state")
	rebooted := downtime.Files(filepath.Join(t.TempDir(), "api.sock"))
	want := func(grace bool, when string) {
		t.Helper()
		downtime.RenewGrace(stateDir) // as the daemon does every few seconds
		if now, later := n.files().InGrace(stateDir), rebooted.InGrace(stateDir); now != grace || later != grace {
			t.Errorf("%s: the grace period is %t, and %t after a reboot; want %t", when, now, later, grace)
		}
	}
	want(false, "before the first start")

	d := n.start("defaultMode: enforce")
	want(true, "mode enforce without a policy")
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	want(false, "an enforced policy")
	d.do(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	want(false, "the emergency switch, which has its own file")
	d.do(api.ApplyRequest{Do: api.DoLift})
	d.kill()

	d = n.start("defaultMode: alert")
	want(true, "mode alert")
	d.do(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/cart"}})
	want(false, "one enforced service")
	d.do(api.ApplyRequest{Mode: "default", Services: []string{"shop/cart"}})
	d.kill()
	want(true, "back in mode alert")

	// A daemon of an earlier release writes its heartbeat and its store, and may enforce.
	later := time.Now().Add(time.Minute)
	n.must(os.WriteFile(string(n.files())+".heartbeat", []byte(later.Format(time.RFC3339)), 0o644))
	n.must(os.Chtimes(filepath.Join(stateDir, downtime.StoreFile), later, later))
	if n.files().InGrace(stateDir) || rebooted.InGrace(stateDir) {
		t.Error("the grace period outlasts a rollback")
	}
}
