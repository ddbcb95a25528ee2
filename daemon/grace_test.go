package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

func TestGraceFollowsEnforcement(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stateDir := filepath.Join(n.dir, "state")
	rebooted := downtime.Files(filepath.Join(t.TempDir(), "api.sock"))
	want := func(grace bool, when string) {
		t.Helper()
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

	// The shutdown writes to a store that has not changed for an hour.
	d = n.start("defaultMode: alert")
	past := time.Now().Add(-time.Hour)
	n.must(os.Chtimes(filepath.Join(stateDir, "grace"), past, past))
	d.stop()
	want(true, "the shutdown of a quiet host")

	// A daemon of an earlier release writes its heartbeat and its store, and may enforce.
	later := time.Now().Add(time.Minute)
	n.must(os.WriteFile(string(n.files())+".heartbeat", []byte(later.Format(time.RFC3339)), 0o644))
	db, err := store.Open(stateDir)
	n.must(err)
	n.must(errors.Join(db.PutLeft(store.Shutdown{}), db.Close()))
	if n.files().InGrace(stateDir) || rebooted.InGrace(stateDir) {
		t.Error("the grace period outlasts a rollback")
	}

	n.start("defaultMode: enforce").stop()
	want(false, "an enforced policy after the next upgrade")
}
