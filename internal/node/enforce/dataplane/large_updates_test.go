package dataplane

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestLargeUpdatesTakeTurns(t *testing.T) {
	var entries []policy.Entry
	for a := netip.MustParseAddr("10.0.0.1"); len(entries) <= largeUpdate; a = a.Next() {
		entries = append(entries, policy.Entry{Peer: identity.Single(a)})
	}
	large, similar := policy.Sides{Ingress: policy.Side{Entries: policy.ListOf(entries...)}}, policy.Sides{Ingress: policy.Side{Entries: policy.ListOf(entries[1:]...)}}
	synctest.Test(t, func(t *testing.T) {
		updates := make(turns, 1)
		started := make(chan func(), 1)
		start := func(from policy.Sides) bool {
			go func() { started <- updates.await(t.Context(), from, large) }()
			synctest.Wait()
			return len(started) > 0
		}
		done := updates.await(t.Context(), policy.Sides{}, large)
		if !start(similar) {
			t.Error("a small update waits")
		}
		(<-started)()
		if start(policy.Sides{}) {
			t.Error("a large update does not wait")
		}
		done()
		<-started // and never ends
		start(policy.Sides{})
		(<-started)()
	})
}

func TestRewritesTakeTurns(t *testing.T) {
	allow := func(mode policy.Mode, peer string) firewall.Spec {
		entries := policy.ListOf(policy.Entry{Peer: netip.MustParsePrefix(peer)})
		return firewall.Spec{Mode: mode, Sides: policy.Sides{Ingress: policy.Side{Isolated: true, Entries: entries}}}
	}
	var active activeRules
	active.Valid = true
	active.Spec = allow(policy.AlertMode, "10.0.0.1/32")
	enforced := allow(policy.Enforce, "10.0.0.1/32")
	for _, tt := range []struct {
		name        string
		active      activeRules
		next        firewall.Spec
		quarantined bool
		waits       bool
	}{
		{name: "another mode", active: active, next: enforced, waits: true},
		{name: "another peer", active: active, next: allow(policy.AlertMode, "10.0.0.2/32")},
		{name: "first rules", next: enforced},
		{name: "quarantine", active: active, next: enforced, quarantined: true},
		{name: "return to learn mode", active: active, next: allow(policy.Learn, "10.0.0.1/32")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rewrites := make(turns, 1)
				endOther := rewrites.take(t.Context())
				started := make(chan func(), 1)
				go func() { started <- rewrites.awaitRewrite(t.Context(), tt.active, tt.next, tt.quarantined) }()
				synctest.Wait()
				if waits := len(started) == 0; waits != tt.waits {
					t.Errorf("waits = %t, want %t", waits, tt.waits)
				}
				endOther()
				done := <-started
				done()
				done() // must not end the turn of another workload, which would block here
				if len(rewrites) != 0 {
					t.Error("the turn has not ended")
				}
			})
		})
	}
}
