package flowlog

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestLateRecords checks that a record without its set element counts as forged only if it was read before the element
// could expire.
func TestLateRecords(t *testing.T) {
	for _, tt := range []struct {
		name                     string
		lag, emptied             time.Duration
		forgedBefore, wantForged uint64
		admitted                 bool
	}{
		{"in time", time.Second, time.Hour, 0, 1, false},
		{"late", 64 * time.Second, time.Hour, 0, 0, true},
		{"late, after a forgery", 64 * time.Second, time.Hour, 1, 1, false},
		{"logged before the sets were emptied", 5 * time.Second, 3 * time.Second, 0, 0, false},
	} {
		r, now := &Reader{}, time.Now()
		r.forged.Store(tt.forgedBefore)
		r.emptied.Store(now.Add(-tt.emptied).UnixNano())
		admitted := r.admitUnconfirmed(&logEntry{key: LogKey{denied: true}}, now, tt.lag)
		if forged := r.Stats().Forged; admitted != tt.admitted || forged != tt.wantForged {
			t.Errorf("%s: admitted %t, %d forged; want %t, %d", tt.name, admitted, forged, tt.admitted, tt.wantForged)
		}
	}
}

// TestDenialBeforeChangeOfRules checks that a workload's own denied call is reported although its element was flushed.
func TestDenialBeforeChangeOfRules(t *testing.T) {
	for dir, want := range map[policy.Direction]bool{policy.Egress: true, policy.Ingress: false} {
		r, now := &Reader{}, time.Now()
		r.Emptied()
		e := logEntry{key: LogKey{denied: true}, record: flow.Record{Event: flow.Denied, Direction: dir}}
		if got := r.admitUnconfirmed(&e, now, 0); got != want || (Unproven(r) == 0) != want {
			t.Errorf("%s: admitted %t with %d for a gap, want %t, and a gap otherwise", dir, got, Unproven(r), want)
		}
	}
}

// TestAlertBeforeChangeOfRules is the same for a call that only mode alert let pass.
func TestAlertBeforeChangeOfRules(t *testing.T) {
	for verdict, want := range map[policy.Verdict]bool{policy.Alert: true, policy.Allow: false} {
		r, now := &Reader{}, time.Now()
		r.Emptied()
		e := logEntry{key: LogKey{denied: true}, record: flow.Record{Event: flow.NewConnection, Verdict: verdict, Direction: policy.Egress}}
		if got := r.admitUnconfirmed(&e, now, 0); got != want {
			t.Errorf("%s: admitted %t, want %t", verdict, got, want)
		}
	}
}
