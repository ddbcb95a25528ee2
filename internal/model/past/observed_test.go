package past

import (
	"context"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestObserve(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	hour := func(n int) time.Time { return start.Add(time.Duration(n) * time.Hour) }
	ran := func(node, mode string, from, to int) api.ProtectionPeriod {
		open := api.Protection{Status: api.ProtectionOpen}
		return api.ProtectionPeriod{Time: hour(from), Last: hour(to), Node: node, Service: "shop/db", Mode: mode, Protection: open}
	}
	gap := func(node, reason string, from, to int) []api.Gap {
		return []api.Gap{{Time: hour(from), Last: hour(to), Node: node, Reason: reason}}
	}
	type periods = []api.ProtectionPeriod

	for name, tt := range map[string]struct {
		periods          periods
		gaps             []api.Gap
		observed, missed time.Duration // in hours
	}{
		"older than its policy":  {periods{ran("a", "alert", -5, 10)}, nil, 10, 0},
		"two replicas":           {periods{ran("a", "alert", 0, 10), ran("b", "alert", 0, 10)}, nil, 10, 0},
		"stopped for a while":    {periods{ran("a", "alert", 0, 1), ran("a", "alert", 9, 10)}, nil, 2, 0},
		"under the switch":       {periods{ran("a", "alert", 0, 1), ran("a", "learn", 1, 10)}, nil, 1, 0},
		"its daemon was down":    {periods{ran("a", "alert", 0, 1), ran("a", "alert", 9, 10)}, gap("a", api.GapDown, 1, 9), 2, 8},
		"one of two was down":    {periods{ran("a", "alert", 0, 10), ran("b", "alert", 0, 1)}, gap("b", api.GapDown, 1, 9), 2, 8},
		"another node was down":  {periods{ran("a", "alert", 0, 10)}, gap("b", api.GapDown, 1, 9), 10, 0},
		"it moved to a new node": {periods{ran("a", "alert", 0, 9), ran("b", "alert", 9, 10)}, gap("b", api.GapUnrecorded, 0, 9), 10, 0},
	} {
		source := func(context.Context, api.RecordQuery) (api.Records, error) {
			return api.Records{Protection: tt.periods, Gaps: tt.gaps}, nil
		}
		got, err := Observe(t.Context(), source, "", map[string]time.Time{"shop/db": start})
		if want := (Observation{tt.observed * time.Hour, tt.missed * time.Hour}); err != nil || got["shop/db"] != want {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, want)
		}
	}
}
