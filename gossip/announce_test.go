package gossip

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"
)

// A node that starts from an old state, or from none, must not withdraw its workloads while it takes them over.
func TestStartWithdrawsNoEndpoint(t *testing.T) {
	for _, hasBackup := range []bool{true, false} {
		peer, before, _ := pair(t)
		backup := must(before.Snapshot())
		pod := Entry{Key: "pod", Value: []byte("10.0.0.1")}
		must(before.Write(Endpoints, pod, Entry{Key: "ended", Value: []byte("10.0.0.2")}))
		synchronize(t, peer, before)

		var sent [][]byte
		after := NewState(StateConfig{
			Node:      before.self,
			Key:       before.key,
			Now:       func() time.Time { return before.clock.now().Add(time.Minute) },
			Broadcast: func(_ string, m, _ []byte) { sent = append(sent, m) },
		})
		after.withholding = true
		if hasBackup {
			if err := after.Restore(backup); err != nil {
				t.Fatal(err)
			}
		}

		synchronize(t, peer, after)
		synchronize(t, after, peer)
		must(after.Write(Endpoints, pod))
		if got := peer.Entries(after.self, Endpoints); len(got) != 2 || len(sent) > 0 {
			t.Errorf("backup %v: during the start, got %v and %d broadcasts; want both entries and none", hasBackup, got, len(sent))
		}

		after.Share()
		synchronize(t, peer, after)
		if got := peer.Entries(after.self, Endpoints); len(got) != 1 || got[0].Key != pod.Key || len(sent) != 1 {
			t.Errorf("backup %v: after the start, got %v and %d broadcasts; want only the pod and one", hasBackup, got, len(sent))
		}
	}
}

// A node that restarts from its stored state must not give a version that it has sent to another change.
func TestRestartRepeatsNoVersion(t *testing.T) {
	peer, before, _ := pair(t)
	stored := must(before.Snapshot())
	kinds := []Kind{Endpoints, Edges}
	for _, kind := range kinds {
		must(before.Write(kind, Entry{Key: "before", Value: []byte{1}}))
	}
	synchronize(t, peer, before)

	after := must(Join(t.Context(), Config{
		Node: before.self, Key: before.key, Stored: stored,
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Log: slog.New(slog.DiscardHandler),
	}))
	defer after.Close()
	for _, kind := range kinds {
		must(after.State.Write(kind, Entry{Key: "after", Value: []byte{1}}))
	}
	synchronize(t, peer, after.State)

	for _, kind := range kinds {
		if got := peer.Entries(before.self, kind); len(got) != 1 || got[0].Key != "after" {
			t.Errorf("%s: got %v, want only the entry from after the restart", kind, got)
		}
	}
}

// A restored backup, or a store that no longer accepts writes, makes a node start twice from the same state.
func TestSameStoredStateRepeatsNoVersion(t *testing.T) {
	peer, first, _ := pair(t)
	stored, now := must(first.Snapshot()), first.clock.now()
	kinds := []Kind{Endpoints, Edges}
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		now = now.Add(time.Minute)
		s := NewState(StateConfig{Node: first.self, Key: first.key, Now: func() time.Time { return now }, Broadcast: first.outbox})
		if err := s.Restore(stored); err != nil {
			t.Fatal(err)
		}
		s.resume()
		if drift := s.Version(s.self, Endpoints).Epoch - first.Version(s.self, Endpoints).Epoch; drift > 1000 {
			t.Errorf("start %s: the epoch of the endpoints moved by %d ms, so the node seems to have lost its state", key, drift)
		}
		for _, kind := range kinds {
			must(s.Write(kind, Entry{Key: key, Value: []byte{1}}))
		}

		synchronize(t, s, peer)
		synchronize(t, peer, s)
		for _, kind := range kinds {
			if got := peer.Entries(s.self, kind); len(got) != 1 || got[0].Key != key {
				t.Errorf("start %s, %s: got %v, want only the entry of that start", key, kind, got)
			}
		}
	}
}
