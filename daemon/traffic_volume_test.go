package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestVolumeAfterStart: much that is sent right after the daemon's start is noticed as at any other time, and names
// where it went.
func TestVolumeAfterStart(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: alert")
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)
	n.must(web.reaches(cart.v4, 8080))
	d.stop()
	n.knowsVolumes("shop/web")
	d = n.start("defaultMode: alert")
	c, err := web.dial(cart.v4, 8080)
	n.must(err)
	defer c.Close()
	go func() { _, _ = io.Copy(io.Discard, c) }() // it is an echo
	for range 64 {
		_, err := c.Write(make([]byte, 1<<20))
		n.must(err)
	}
	eventually(t, "the alert", func() error {
		for _, a := range d.alertsOf(alert.Volume) {
			if a.Client.Workload == "shop/web-1" && a.Server.Service == "shop/cart" && a.Port == 8080 {
				return nil
			}
		}
		return fmt.Errorf("alerts of this kind: %+v", d.alertsOf(alert.Volume))
	})
}

// knowsVolumes makes a stopped daemon's state know for an hour that a service sends nothing.
func (n *node) knowsVolumes(services ...string) {
	n.t.Helper()
	s, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	known := map[string]alert.Volumes{}
	for _, service := range services {
		known[service] = alert.Volumes{Since: time.Now().Add(-time.Hour)}
	}
	raw, err := json.Marshal(known)
	n.must(err)
	n.must(store.PutValue(s, store.Volumes, json.RawMessage(raw)))
	n.must(s.Close())
}

// TestBackupIsRoutine verifies that the payload of a connection that closes between two readings counts for its edge,
// and that a server that sends it to a new client raises no alert. The client sends as much, and does.
func TestBackupIsRoutine(t *testing.T) {
	t.Parallel()
	const size = 64 << 20
	n := newNode(t)
	n.knowsVolumes("shop/job", "shop/db")
	d := n.start("defaultMode: alert")
	db, job := n.pod("db-1"), n.pod("job-1")
	d.add(db, job)
	db.serve(5432)
	c, err := job.dial(db.v6, 5432)
	n.must(err)
	go func() { _, _ = c.Write(make([]byte, size)) }()
	_, err = io.CopyN(io.Discard, c, size) // the server echoes
	n.must(errors.Join(err, c.Close()))
	d.wantAlert(alert.Volume, "for the client", func(a alert.Alert) bool { return a.Client.Service == "shop/job" })
	eventually(t, "the payload", func() error {
		if got := d.edges()["shop/job shop/db TCP/5432"].Bytes; got < 2*size-1<<20 || got > 2*size+1<<20 {
			return fmt.Errorf("%d bytes, want %d", got, 2*size)
		}
		return nil
	})
	d.stop() // both workloads are read in the same round, and all alerts are sent before the exit
	if all := n.start().alertsOf(alert.Volume); len(all) != 1 {
		t.Errorf("alerts: %+v", all)
	}
}
