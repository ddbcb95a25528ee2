package kubesync

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

func TestWrittenAt(t *testing.T) {
	stored := time.Unix(1_800_000_000, 0)
	keys := map[string]bool{"written": true, "old": true, "deleted": true}
	objectsSeenAt := func(seen time.Time) map[string]*live.Object {
		return map[string]*live.Object{"written": {Managed: stored, Seen: seen}, "old": {Managed: stored.Add(-time.Hour), Seen: seen}}
	}
	for _, delay := range []time.Duration{-time.Second, 900 * time.Millisecond, 2 * time.Second} {
		for _, wait := range []time.Duration{0, commitPause, maxCommitWait} {
			seen := stored.Add(delay)
			if got := writtenAt(keys, objectsSeenAt(seen), seen.Add(wait)); !got.Equal(stored) {
				t.Errorf("a node that sees the write after %v, and waits for %v, dates it %v, want %v", delay, wait, got, stored)
			}
		}
	}
	if later := stored.Add(time.Minute); !writtenAt(keys, objectsSeenAt(later), later).Equal(later) {
		t.Error("a change without a recent write does not have the time of its event")
	}
}
