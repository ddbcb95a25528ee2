package observe

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

func TestCountIsBlamedOnlyIfItIsLow(t *testing.T) {
	for calls, want := range map[uint64]string{40: "only 40 connections were seen", 8821: "up to 4 % of calls may be new"} {
		if got := learningRow(flow.Progress{Calls: calls, Unseen: 0.0375, StartSeen: true}).Missing; !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
