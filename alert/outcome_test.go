package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestMergedVerdictsKeepTheirTimes merges one event per second, from second 1. "p" passed, and "b" was blocked.
func TestMergedVerdictsKeepTheirTimes(t *testing.T) {
	for _, c := range []struct {
		events, outcome string
		first, last     int64
	}{
		{"pp", "let through", 0, 0},
		{"bb", "blocked", 0, 0},
		{"ppbb", "partly blocked", 1, 2},
		{"bbp", "partly blocked", 3, 3},
		{"bpbpb", "partly blocked", 2, 4},
	} {
		var sum Alert
		for i, event := range c.events {
			at := time.Unix(int64(i+1), 0)
			a := Alert{Kind: DeniedBy, First: at, Last: at, Count: 1}
			if event == 'p' {
				a.Verdict = policy.Alert
			}
			a.Details = &Details{Edges: []Edge{edgeOf(&a)}}
			if i == 0 {
				sum = a
			} else {
				sum.join(&a)
			}
		}
		for _, got := range [][2]time.Time{
			{sum.Details.FirstLetThrough, sum.Details.LastLetThrough},
			{sum.Details.Edges[0].FirstLetThrough, sum.Details.Edges[0].LastLetThrough},
		} {
			if max(got[0].Unix(), 0) != c.first || max(got[1].Unix(), 0) != c.last {
				t.Errorf("%s: let through %v, want seconds %d to %d", c.events, got, c.first, c.last)
			}
		}
		if title := TitleOf(&sum); !strings.HasSuffix(title, ": "+c.outcome) {
			t.Errorf("%s: title %q, want %q", c.events, title, c.outcome)
		}
	}
}
