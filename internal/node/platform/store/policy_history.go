package store

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

const (
	// maxGenerations limits the policy history. The oldest go first.
	maxGenerations = 100
	// maxPolicyHistory limits the bytes of the policy history and its texts. The newest generation is kept even if it exceeds this.
	maxPolicyHistory = 64 << 20
)

// The records of the policy history.
type (
	Hash         = policyhistory.Hash
	Generation   = policyhistory.Generation
	PolicyChange = policyhistory.PolicyChange
	PolicyState  = policyhistory.PolicyState
	ModeChange   = policyhistory.ModeChange
	Pending      = policyhistory.Pending
)

// HashOf is [policyhistory.HashOf].
func HashOf(text string) Hash { return policyhistory.HashOf(text) }

// referencedTexts lists the texts that a generation refers to.
func referencedTexts(g *Generation) []Hash {
	var out []Hash
	for _, c := range g.Changes {
		if c.Before != nil && c.Before.From == SourceAPI {
			out = append(out, c.Before.Text)
		}
	}
	return out
}

// policyHistoryTx has the buckets of the policy history within one transaction.
type policyHistoryTx struct {
	tx                *bbolt.Tx
	list, texts, uses *bbolt.Bucket
	bytes             uint64 // the size of the generations and their texts
}

func openPolicyHistory(tx *bbolt.Tx) *policyHistoryTx {
	h := &policyHistoryTx{tx: tx, list: tx.Bucket(bucketPolicyHistory), texts: tx.Bucket(bucketTexts), uses: tx.Bucket(bucketTextUses)}
	h.bytes = number(tx.Bucket(bucketMeta).Get(keyPolicyHistoryBytes))
	return h
}

// number decodes the result of numberKey. Anything else is 0.
func number(raw []byte) uint64 {
	if len(raw) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(raw)
}

func numberKey(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// putGeneration adds to the policy history, updates the states of earlier generations, and removes the oldest.
func putGeneration(tx *bbolt.Tx, c *Change) error {
	if c.Generation == nil && len(c.Settled) == 0 {
		return nil
	}
	h := openPolicyHistory(tx)
	for n, state := range c.Settled {
		if err := h.settle(n, state); err != nil {
			return err
		}
	}
	if g := c.Generation; g != nil {
		for _, hash := range referencedTexts(g) {
			if err := h.use(hash, c.Texts[hash]); err != nil {
				return err
			}
		}
		if err := h.put(g); err != nil {
			return err
		}
		if err := h.prune(g.Number); err != nil {
			return err
		}
	}
	return tx.Bucket(bucketMeta).Put(keyPolicyHistoryBytes, numberKey(h.bytes))
}

func (h *policyHistoryTx) put(g *Generation) error {
	raw, err := json.Marshal(g)
	if err != nil {
		return err
	}
	key := numberKey(g.Number)
	h.bytes -= min(h.bytes, uint64(len(h.list.Get(key))))
	h.bytes += uint64(len(raw))
	return h.list.Put(key, raw)
}

// settle records the state of a generation, unless that was already removed.
func (h *policyHistoryTx) settle(n uint64, state string) error {
	raw := h.list.Get(numberKey(n))
	if raw == nil {
		return nil
	}
	var g Generation
	if err := json.Unmarshal(raw, &g); err != nil {
		return nil // an undecodable record must not block later changes
	}
	g.State = state
	return h.put(&g)
}

// use adds a reference to a text.
func (h *policyHistoryTx) use(hash Hash, text string) error {
	if h.texts.Get(hash[:]) == nil {
		if err := h.texts.Put(hash[:], []byte(text)); err != nil {
			return err
		}
		h.bytes += uint64(len(text))
	}
	uses := number(h.uses.Get(hash[:]))
	return h.uses.Put(hash[:], numberKey(uses+1))
}

// unuse drops a reference to a text and deletes the text with the last one.
func (h *policyHistoryTx) unuse(hash Hash) error {
	if n := number(h.uses.Get(hash[:])); n > 1 {
		return h.uses.Put(hash[:], numberKey(n-1))
	}
	h.bytes -= min(h.bytes, uint64(len(h.texts.Get(hash[:]))))
	if err := h.uses.Delete(hash[:]); err != nil {
		return err
	}
	return h.texts.Delete(hash[:])
}

// prune removes the oldest generations beyond the limits. It keeps the newest one and any that may have to be undone.
func (h *policyHistoryTx) prune(newest uint64) error {
	var pending Pending
	if raw := h.tx.Bucket(bucketMeta).Get(keyPending); raw != nil {
		if err := json.Unmarshal(raw, &pending); err != nil {
			return err
		}
	}
	count := 0 // numbers have gaps in a cluster
	if err := h.list.ForEach(func(_, _ []byte) error { count++; return nil }); err != nil {
		return err
	}
	for ; ; count-- {
		key, raw := h.list.Cursor().First()
		oldest := number(key)
		if key == nil || oldest >= newest || oldest == pending.Generation {
			return nil
		}
		withinLimits := count <= maxGenerations && h.bytes <= maxPolicyHistory
		if withinLimits {
			return nil
		}
		if err := h.remove(oldest, raw); err != nil {
			return err
		}
	}
}

// remove deletes generation n, whose record is raw, and its references to texts.
func (h *policyHistoryTx) remove(n uint64, raw []byte) error {
	var g Generation
	if err := json.Unmarshal(raw, &g); err == nil {
		for _, hash := range referencedTexts(&g) {
			if err := h.unuse(hash); err != nil {
				return err
			}
		}
	}
	h.bytes -= min(h.bytes, uint64(len(raw)))
	return h.list.Delete(numberKey(n))
}

// Generations calls f for the generations, newest first, until it returns false. It stops with an error at a record
// that cannot be decoded, because older states depend on that record.
func (s *Store) Generations(f func(Generation) bool) error {
	return s.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucketPolicyHistory).Cursor()
		for k, raw := c.Last(); k != nil; k, raw = c.Prev() {
			var g Generation
			if err := json.Unmarshal(raw, &g); err != nil {
				return fmt.Errorf("history, generation %d: %w", number(k), err)
			}
			if !f(g) {
				return nil
			}
		}
		return nil
	})
}

// Texts returns the policy texts with the given hashes. A missing text is an error.
func (s *Store) Texts(hashes []Hash) (map[Hash]string, error) {
	out := map[Hash]string{}
	err := s.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucketTexts)
		for _, h := range hashes {
			raw := b.Get(h[:])
			if raw == nil {
				return fmt.Errorf("history: text %x is not there", h[:6])
			}
			out[h] = string(raw)
		}
		return nil
	})
	return out, err
}

// Pending returns the change that waits for confirmation, or nil.
func (s *Store) Pending() (p *Pending, err error) {
	err = ReadValue(s, Value(keyPending), &p)
	return p, err
}

// LastGeneration returns the number of the newest generation, or 0 if there is none, and its time if that can be read.
func (s *Store) LastGeneration() (n uint64, at time.Time, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		k, raw := tx.Bucket(bucketPolicyHistory).Cursor().Last()
		var g Generation
		n = number(k)
		if n != 0 && json.Unmarshal(raw, &g) == nil {
			at = g.Time
		}
		return nil
	})
	return n, at, err
}

// DaemonAuthor is the author of changes that the daemon makes by itself.
const DaemonAuthor = "bulkheadd"
