//go:build !race

package store

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// TestPolicyHistoryBound: the policy history keeps 100 generations, a text once however often it comes back, and
// nothing that no generation names.
func TestPolicyHistoryBound(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir())
	s.db.NoSync = true // 162 changes
	const policies, generations = 1000, 150
	texts := [2]string{strings.Repeat("a", 1000), strings.Repeat("b", 1000)}
	text := func(i, flip int) string { return fmt.Sprintf("%s of %d", texts[flip%2], i) }
	for g := 1; g <= generations; g++ {
		c := Change{Put: map[string]Policy{}, Texts: map[Hash]string{}, Generation: &Generation{Number: uint64(g)}}
		for i := g % 10; i < policies; i += 10 { // a tenth of all in each generation, back and forth
			key := fmt.Sprintf("Policy/shop/p%d", i)
			before, after := text(i, g/10), text(i, g/10+1)
			c.Put[key] = Policy{Text: after}
			c.Texts[HashOf(before)] = before
			c.Generation.Changes = append(c.Generation.Changes, PolicyChange{Slot: key,
				Before: &PolicyState{Text: HashOf(before), From: SourceAPI}, After: &PolicyState{Text: HashOf(after), From: SourceAPI}})
		}
		if err := s.Commit(c); err != nil {
			t.Fatal(err)
		}
	}
	count, oldest := 0, uint64(0)
	if err := s.Generations(func(g Generation) bool { count, oldest = count+1, g.Number; return true }); err != nil {
		t.Fatal(err)
	}
	if count != maxGenerations || oldest != generations-maxGenerations+1 {
		t.Errorf("%d generations from %d on", count, oldest)
	}
	kept, bytes := 0, uint64(0)
	err := s.db.View(func(tx *bbolt.Tx) error {
		kept = tx.Bucket(bucketTexts).Stats().KeyN
		bytes = openPolicyHistory(tx).bytes
		if used := tx.Bucket(bucketTextUses).Stats().KeyN; used != kept {
			t.Errorf("%d texts, %d of them in use", kept, used)
		}
		return nil
	})
	if err != nil || kept != 2*policies {
		t.Errorf("%d texts, %v; want each of %d once", kept, err, 2*policies)
	}
	t.Logf("%d policies, %d generations of %d changes: %.1f MB", policies, count, policies/10, float64(bytes)/1e6)

	// More than the bound in bytes: fewer generations, the newest always.
	big := strings.Repeat("x", 9<<20)
	for g := generations + 1; g <= generations+12; g++ {
		before := fmt.Sprint(g, big)
		c := Change{Texts: map[Hash]string{HashOf(before): before}, Generation: &Generation{Number: uint64(g), Changes: []PolicyChange{
			{Slot: "Policy/shop/big", Before: &PolicyState{Text: HashOf(before), From: SourceAPI}}}}}
		if err := s.Commit(c); err != nil {
			t.Fatal(err)
		}
	}
	count = 0
	if err := s.Generations(func(Generation) bool { count++; return true }); err != nil || count != 7 {
		t.Errorf("%d generations of 9 MiB within 64 MiB, %v", count, err)
	}
	err = s.db.View(func(tx *bbolt.Tx) error {
		if n := tx.Bucket(bucketTexts).Stats().KeyN; n != 7 {
			t.Errorf("%d texts left", n)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
