package kubesync

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

func TestWrittenAt(t *testing.T) {
	stored := time.Unix(1_800_000_000, 0)
	keys := map[string]bool{"written": true, "old": true, "deleted": true}
	objects := map[string]*live.Object{"written": {Managed: stored}, "old": {Managed: stored.Add(-time.Hour)}}
	for _, delay := range []time.Duration{-time.Second, 900 * time.Millisecond, 2 * time.Second} {
		if got := writtenAt(keys, objects, stored.Add(delay)); !got.Equal(stored) {
			t.Errorf("a node that sees the write after %v dates it %v, want %v", delay, got, stored)
		}
	}
	if later := stored.Add(time.Minute); !writtenAt(keys, objects, later).Equal(later) {
		t.Error("a change without a recent write does not have the time of its event")
	}
}
