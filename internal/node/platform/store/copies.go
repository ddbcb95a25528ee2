package store

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// maxExport limits an exported policy history, in bytes, so that it fits into one message between nodes.
const maxExport = 8 << 20

// bucketArchive holds the entries of package archive.
var bucketArchive = []byte("archive")

// PutArchive writes entries of the edge archive; a nil value deletes.
func PutArchive(s *Store, entries map[string][]byte) error {
	return s.update("archived edges", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketArchive)
		if err != nil {
			return err
		}
		return putRaw(b, entries)
	})
}

// Archive returns the entries that PutArchive wrote.
func Archive(s *Store) (map[string][]byte, error) {
	out := map[string][]byte{}
	err := each(s.db, bucketArchive, decodeJSON[json.RawMessage], func(key string, raw json.RawMessage) { out[key] = raw })
	return out, err
}

// PolicyHistory is consecutive generations, newest first, with the policy texts that they replaced.
type PolicyHistory struct {
	Generations []Generation
	Texts       map[Hash]string
}

// ExportPolicyHistory returns the newest generations within maxExport, or nothing if no generation is relevant.
func ExportPolicyHistory(s *Store, relevant func(*Generation) bool) (PolicyHistory, error) {
	var all []Generation
	anyRelevant := false
	err := s.Generations(func(g Generation) bool {
		all = append(all, g)
		anyRelevant = anyRelevant || relevant(&g)
		return true
	})
	if err != nil || !anyRelevant {
		return PolicyHistory{}, err
	}
	out := PolicyHistory{Texts: map[Hash]string{}}
	size := 0
	for _, g := range all {
		texts, err := s.Texts(referencedTexts(&g))
		if err != nil {
			return out, err
		}
		raw, err := json.Marshal(PolicyHistory{Generations: []Generation{g}, Texts: texts})
		if err != nil {
			return out, err
		}
		size += len(raw)
		if size > maxExport {
			break
		}
		out.Generations = append(out.Generations, g)
		maps.Copy(out.Texts, texts)
	}
	return out, nil
}

// ReplacePolicyHistory stores another node's non-empty policy history instead of this one's, and returns the newest number.
// The generations keep their numbers, unless the newest would then be lower than atLeast. In that case all are
// renumbered.
func ReplacePolicyHistory(s *Store, h PolicyHistory, atLeast uint64) (newest uint64, err error) {
	exported := h.Generations[0].Number
	newest = max(exported, atLeast)
	if exported >= policyhistory.FirstObjectChange {
		return 0, fmt.Errorf("generation %d: not the number of a daemon's change", exported)
	}
	err = s.update("history", func(tx *bbolt.Tx) error {
		if err := recreate(tx, bucketPolicyHistory, bucketTexts, bucketTextUses); err != nil {
			return err
		}
		if err := tx.Bucket(bucketMeta).Delete(keyPolicyHistoryBytes); err != nil {
			return err
		}
		return putForeign(tx, h, newest-exported)
	})
	return newest, err
}

// PutParts stores some generations of another node. They replace those with the same numbers.
func PutParts(s *Store, h PolicyHistory) error {
	return s.update("history", func(tx *bbolt.Tx) error {
		own := openPolicyHistory(tx)
		for _, g := range h.Generations {
			if raw := own.list.Get(numberKey(g.Number)); raw != nil {
				if err := own.remove(g.Number, raw); err != nil {
					return err
				}
			}
		}
		if err := tx.Bucket(bucketMeta).Put(keyPolicyHistoryBytes, numberKey(own.bytes)); err != nil {
			return err
		}
		return putForeign(tx, h, 0)
	})
}

// putForeign adds the generations of another node, with their numbers raised by shift.
func putForeign(tx *bbolt.Tx, h PolicyHistory, shift uint64) error {
	badText := func(hash Hash) bool { return HashOf(h.Texts[hash]) != hash }
	var previous uint64
	for _, g := range slices.Backward(h.Generations) {
		if g.Number <= previous {
			return fmt.Errorf("generation %d: follows generation %d", g.Number, previous)
		}
		if slices.ContainsFunc(referencedTexts(&g), badText) {
			return fmt.Errorf("generation %d: a policy text is missing or does not match its hash", g.Number)
		}
		previous = g.Number

		g.Number += shift
		if g.Undoes != 0 {
			g.Undoes += shift
		}
		if g.State == policyhistory.StatePending { // only its own node can confirm it
			g.State = ""
		}
		if err := putGeneration(tx, &Change{Generation: &g, Texts: h.Texts}); err != nil {
			return err
		}
	}
	return nil
}
