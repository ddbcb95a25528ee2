package store

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// filledStore writes a store with all kinds of pages, and gives its file.
func filledStore(t *testing.T, dir string) string {
	t.Helper()
	s := openStore(t, dir)
	enforce := policy.Enforce
	for i := range 60 {
		err := s.Commit(Change{
			Put:        map[string]Policy{fmt.Sprintf("Policy/shop/p%d", i): {Text: strings.Repeat(fmt.Sprint("text ", i), 50+10*i)}},
			Modes:      map[string]*policy.Mode{fmt.Sprintf("shop/s%d", i): &enforce},
			Generation: &Generation{Number: uint64(i + 1)},
		})
		if err == nil {
			err = s.PutWorkload(Workload{ID: fmt.Sprintf("c%d", i), Name: strings.Repeat("x", 100)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, FileName)
}

// TestDamagedStore: whatever bit of the file is wrong, and wherever it ends, the store opens with the policies
// and modes that were put into it, and takes more; a file that does not hang together is kept.
func TestDamagedStore(t *testing.T) {
	dir := t.TempDir()
	whole, err := os.ReadFile(filledStore(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	want, err := readCopy(dir)
	if err != nil || len(want.Policies) != 60 || len(want.Modes) != 60 {
		t.Fatalf("copy: %+v, %v", want, err)
	}
	random := rand.New(rand.NewPCG(12, 18))
	damages := map[string][]byte{
		"half of it": whole[:len(whole)/2], "a page less": whole[:len(whole)-4096], "a few bytes": whole[:100],
		"no store": []byte("hello, this is not a database"), "zeros": make([]byte, len(whole)), "no metas": append(make([]byte, 8192), whole[8192:]...),
		"one meta": append(make([]byte, 4096), whole[4096:]...),
	}
	for range 50 {
		at, bit := random.IntN(len(whole)), random.IntN(8)
		if random.IntN(2) == 0 {
			at = at&^4095 + random.IntN(64) // headers and elements are at a page's begin
		}
		flipped := bytes.Clone(whole)
		flipped[at] ^= 1 << bit
		damages[fmt.Sprintf("byte %d bit %d", at, bit)] = flipped
	}
	found := 0
	for name, raw := range damages {
		state := t.TempDir()
		copied, err := os.ReadFile(filepath.Join(dir, CopyFile))
		if err = errors.Join(err, os.WriteFile(filepath.Join(state, CopyFile), copied, 0o600), os.WriteFile(filepath.Join(state, FileName), raw, 0o600)); err != nil {
			t.Fatal(err)
		}
		s := &Store{}
		recovery, err := Recover(s, state, time.Now(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		aside, _ := filepath.Glob(filepath.Join(state, FileName+".damaged-*"))
		if len(aside) > 0 {
			found++
			if kept, err := os.ReadFile(aside[0]); err != nil || !bytes.Equal(kept, raw) || recovery.Damage == "" {
				t.Errorf("%s: the damaged file is not kept as it was: %v, %q", name, err, recovery.Damage)
			}
		}
		got, err := s.rules()
		got.Generation = want.Generation
		if diff := cmp.Diff(*want, got); diff != "" || err != nil || recovery.Lost {
			t.Errorf("%s: lost %v, %v\n%s", name, recovery.Lost, err, diff)
		}
		for i := range 20 {
			if err := s.PutWorkload(Workload{ID: fmt.Sprintf("new%d", i), Name: strings.Repeat("y", 500)}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if err := errors.Join(s.Close(), checkStore(filepath.Join(state, FileName))); err != nil {
			t.Errorf("%s: afterwards: %v", name, err)
		}
	}
	t.Logf("%d of %d files did not hang together", found, len(damages))
}

// A store of a later release stays as it is, and the daemon goes on with its policies and modes, known or not.
func TestRecoverFromLaterSchema(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	err := errors.Join(s.Commit(Change{Put: map[string]Policy{"Future/shop/db": {Text: "text"}}}), s.db.Update(func(tx *bbolt.Tx) error {
		return errors.Join(tx.Bucket(bucketMeta).Put(keySchema, numberKey(schema+1)), tx.Bucket(bucketModes).Put([]byte("shop/db"), []byte("strict")))
	}), s.writeCopy(), s.Close())
	later, readErr := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil || readErr != nil {
		t.Fatal(err, readErr)
	}
	for start := range 2 {
		found, err := Recover(s, dir, time.Now(), slog.New(slog.DiscardHandler))
		if err != nil || found.Lost || strings.Contains(found.Damage, "later release") != (start == 0) || start > 0 && found.Damage != "" {
			t.Fatalf("start %d: %+v, %v", start, found, err)
		}
		policies, _ := s.Policies()
		if modes, _, err := s.Modes(); policies["Future/shop/db"].Text != "text" || modes["shop/db"] != policy.Enforce || !strings.Contains(fmt.Sprint(err), `"strict"`) {
			t.Errorf("start %d: policies %v, modes %v, %v", start, policies, modes, err)
		}
		_ = s.Close()
	}
	aside, _ := filepath.Glob(filepath.Join(dir, FileName+".later-*"))
	if len(aside) != 1 {
		t.Fatalf("set aside: %q", aside)
	}
	if kept, err := os.ReadFile(aside[0]); err != nil || !bytes.Equal(kept, later) {
		t.Errorf("the store has changed: %v", err)
	}
}
