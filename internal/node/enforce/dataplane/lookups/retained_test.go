package lookups

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
)

// TestLookupsOfRemovedNode verifies that a node knows the outcomes of another, until a workload starts after they expired.
func TestLookupsOfRemovedNode(t *testing.T) {
	now := time.Now()
	clock := func() time.Time { return now }
	newNode := func() (*NameLog, *ledger.Ledger) {
		e := envtest.New(t, clock)
		l := ledger.New(e.Store, e.Hub, slog.New(slog.DiscardHandler), clock)
		return NewNameLog(e.Store, l, clock, func() {}), l
	}
	store := func(h *NameLog) {
		if err := h.Store(); err != nil {
			t.Fatal(err)
		}
	}
	removed, from := newNode()
	removed.add("shop/web", "weekly.example", found)
	removed.add("shop/web", "optional.example", absent)
	store(removed)
	h, to := newNode()
	updates, _ := from.TakeUpdates()
	to.Receive(updates)

	now = now.Add(keepFor + time.Hour)
	h.retained.Add("shop/web", Record{Started: now.AddDate(1, 0, 0)}) // from a node with a wrong clock
	if !h.existed("shop/web", "weekly.example") || !h.neverExisted("shop/web", "optional.example") {
		t.Errorf("retained %+v, want both names", h.Retained()["shop/web"])
	}
	h.started("shop/web")
	store(h)
	if r := h.Retained()["shop/web"]; !r.StartSeen || len(r.Found)+len(r.Absent) > 0 {
		t.Errorf("after a start: %+v, want no names", r)
	}
}
