package kubesync

import (
	"strconv"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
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

func TestCommandBeginsItsOwnChange(t *testing.T) {
	h, now := objectHistory{recorded: func(*desired.Plan, api.RecordedChange) {}}, time.Now()
	for i, manager := range []string{"helm", "kubectl", policyhistory.PluginManager} {
		p := &desired.Plan{}
		p.Diff = make([]state.PolicyChange, 1)
		p.Diff[0].Name = strconv.Itoa(i)
		edits, _ := p.ObjectEdits()
		h.record(p, map[string]*live.Object{editKey(edits[0]): {Manager: manager, Managed: now, Seen: now}}, now)
	}
	if len(h.changes) != 2 || h.changes[1].Who != policyhistory.PluginManager {
		t.Errorf("got %+v, want one change of the other tools, and one of the plugin", h.changes)
	}
}
