package dataplane

import (
	"net/netip"
	"testing"
	"testing/synctest"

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
