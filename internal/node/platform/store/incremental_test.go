package store

import (
	"crypto/ed25519"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func newGossipState() *gossip.State {
	return gossip.NewState(gossip.StateConfig{Node: "n1", Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), Now: time.Now,
		Broadcast: func(string, []byte, []byte) {}})
}

func TestGossipJournal(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, state := openStore(t, t.TempDir()), newGossipState()
	stored := func() string {
		data, err := s.Snapshot()
		check(err)
		restored := newGossipState()
		check(restored.Restore(data))
		rec, _ := restored.Get("mode", "shop/web")
		return string(rec.Value)
	}
	write := func(mode string, encode func() ([]byte, error)) []byte {
		_, err := state.Set("mode", "shop/web", []byte(mode))
		check(err)
		data, err := encode()
		check(err)
		return data
	}
	check(s.PutSnapshot(write("learn", state.Checkpoint), nil))
	for _, mode := range []string{"alert", "enforce"} {
		check(AppendIncrement(s, write(mode, state.Increment), nil))
		if got := stored(); got != mode {
			t.Errorf("stored %q, want %q", got, mode)
		}
	}

	check(s.db.Update(func(tx *bbolt.Tx) error {
		key, value := tx.Bucket(bucketGossipJournal).Cursor().First()
		return tx.Bucket(bucketGossipJournal).Put(key, append(slices.Clone(value), 0))
	}))
	if _, err := s.Snapshot(); !errors.Is(err, errDamaged) {
		t.Errorf("damaged increment: %v", err)
	}

	byEarlierRelease := withChecksum(write("learn", state.Snapshot))
	check(s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketCluster).Put(keySnapshot, byEarlierRelease) }))
	if got := stored(); got != "learn" {
		t.Errorf("stored %q: the journal of an older snapshot was applied", got)
	}
}

func TestFormerOwners(t *testing.T) {
	s, start := openStore(t, t.TempDir()), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	owner := func(name string, at time.Duration) []identity.FormerOwner {
		return []identity.FormerOwner{{Addr: netip.MustParseAddr("10.0.0.1"), Workload: identity.Workload{Name: name}, Until: start.Add(at)}}
	}
	err := s.db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(bucketFormer)
		return errors.Join(err, putJSON(b, "latest", owner("released", 0)))
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		add     string
		at      time.Duration
		replace bool
		want    []string
	}{
		{"a", time.Second, false, []string{"released", "a"}},
		{"b", time.Minute, true, []string{"b"}},
		{"c", time.Minute, false, []string{"b", "c"}},
		{"d", FormerKept, false, []string{"b", "c", "d"}},
		{"e", FormerKept + 2*time.Minute, false, []string{"d", "e"}},
	} {
		err := PutObserved(s, Observed{Former: FormerOwnersChange{Added: owner(step.add, step.at), Now: start.Add(step.at), Replace: step.replace}})
		list, readErr := FormerOwners(s)
		var got []string
		for _, f := range list {
			got = append(got, f.Workload.Name)
		}
		if err := errors.Join(err, readErr); err != nil || !slices.Equal(got, step.want) {
			t.Errorf("after %s: %v, %v; want %v", step.add, got, err, step.want)
		}
	}
}

// TestFormerOwnersInSmallValues verifies that a long list is stored completely and needs no contiguous pages.
func TestFormerOwnersInSmallValues(t *testing.T) {
	s, now := openStore(t, t.TempDir()), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	all := make([]identity.FormerOwner, 1001)
	for i := range all {
		all[i] = identity.FormerOwner{Addr: netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), Until: now}
	}
	err := PutObserved(s, Observed{Former: FormerOwnersChange{Added: all, Now: now, Replace: true}})
	got, readErr := FormerOwners(s)
	if err := errors.Join(err, readErr); err != nil || !slices.EqualFunc(got, all, func(a, b identity.FormerOwner) bool { return a.Addr == b.Addr }) {
		t.Errorf("read %d of %d owners, or in another order: %v", len(got), len(all), err)
	}
	_ = s.db.View(func(tx *bbolt.Tx) error {
		if n := tx.Bucket(bucketFormer).Stats().LeafOverflowN; n > 0 {
			t.Errorf("%d overflow pages", n)
		}
		return nil
	})
}
