package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

func TestKeysOfAnEarlierReleaseWaitForEachOther(t *testing.T) {
	for name, delay := range map[string]time.Duration{"late": time.Second, "lost": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			state := gossip.NewState(gossip.StateConfig{Node: "a", Key: keyNumber(1), Now: time.Now, Broadcast: func(string, []byte, []byte) {}})
			part := gossip.Record{Class: "policy", Key: "p", Node: "old", Time: 1}
			list, _ := compact.Marshal(writesOf([]gossip.Record{part}))
			if _, err := state.Set(classChange, "old", list); err != nil {
				t.Fatal(err)
			}
			defer time.AfterFunc(delay, func() { _ = state.Put(part) }).Stop()

			done := legacyChanges{}
			for _, want := range []time.Duration{min(delay, legacyWait), 0} {
				begin := time.Now()
				done.await(t.Context(), state)
				if got := time.Since(begin).Round(time.Second); got != want {
					t.Errorf("a %s key: waited %v, want %v", name, got, want)
				}
			}
		})
	}
}
