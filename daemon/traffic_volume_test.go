package daemon

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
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
func (n *node) knowsVolumes(service string) {
	n.t.Helper()
	s, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	raw, err := json.Marshal(map[string]alert.Volumes{service: {Since: time.Now().Add(-time.Hour)}})
	n.must(err)
	n.must(store.PutValue(s, store.Volumes, raw))
	n.must(s.Close())
}
