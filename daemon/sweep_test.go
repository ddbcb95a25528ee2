package daemon

import (
	"errors"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestSweepAndQuarantine verifies that a sweep of listening ports is one alert, whose quarantine needs no configuration.
func TestSweepAndQuarantine(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: alert")
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	d.apply("", fixture.Allowing("cart", "nobody"))
	for i := range 25 {
		cart.serve(8000 + i)
	}
	for i := range 25 {
		n.must(web.reaches(cart.v4, 8000+i))
	}
	var id string
	d.wantAlert(alert.PortScan, "for the sweep", func(a alert.Alert) bool {
		id = a.ID
		return a.Details.Sweep && a.Severity == alert.High
	})

	if _, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Quarantine: "25h"}); !api.HasCode(err, api.BadRequest) {
		t.Errorf("a quarantine of 25h: got %v, want a bad request", err)
	}
	_, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Quarantine: "1h"})
	n.must(err)
	eventually(t, "web is cut off", func() error {
		if web.reaches(cart.v4, 8000) == nil {
			return errors.New("it reaches cart")
		}
		return nil
	})

	_, err = d.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true})
	n.must(err)
	eventually(t, "web is free again", func() error { return web.reaches(cart.v4, 8000) })
}
