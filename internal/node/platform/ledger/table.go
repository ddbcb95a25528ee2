package ledger

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Rules define a kind of record. Its values must encode as JSON, equally on all nodes.
type Rules[V any] struct {
	// Merge returns the union of two values without modifying them. It must be commutative and idempotent. The first
	// value is zero for a new record. The second may come from another node, so Merge also applies the limits of V.
	Merge func(a, b V) V
	// Until returns when a record expires, or zero if it does not.
	Until func(V) time.Time
	// Bytes limits the encoded records. Beyond it, those that would expire first are dropped.
	Bytes int
}

// Table has the records of one kind. The caller must not modify the values that it returns.
type Table[V any] struct {
	ledger *Ledger
	kind   string
	*table
}

// table is the part of a [Table] that does not depend on its type.
type table struct {
	merge func(old *record, addition []byte) (*record, error) // old may be nil
	limit int

	records map[string]*record
	bytes   int
	version uint64
	warned  bool // it was nearly full since the daemon started
}

// record is immutable once it is in a table.
type record struct {
	value        any
	until        time.Time
	sum          uint64
	size, bucket int
}

func (r *record) expired(now time.Time) bool { return !r.until.IsZero() && r.until.Before(now) }

// encode returns nil for a nil record.
func (r *record) encode() []byte {
	if r == nil {
		return nil
	}
	raw, _ := json.Marshal(r.value) // it was encoded for its sum
	return raw
}

// leastNeeded returns the key of the record that would expire first. All nodes choose the same.
func (t *table) leastNeeded() (key string) {
	var first *record
	for k, r := range t.records {
		if first == nil ||
			cmp.Or(ordered.CompareBool(r.until.IsZero(), first.until.IsZero()), r.until.Compare(first.until), cmp.Compare(k, key)) < 0 {
			key, first = k, r
		}
	}
	return key
}

// Register adds a kind, whose name is one word. Call it before [Ledger.Restore].
func Register[V any](l *Ledger, kind string, rules Rules[V]) *Table[V] {
	if l == nil {
		return nil
	}
	merge := func(old *record, addition []byte) (*record, error) {
		var known, added V
		if err := json.Unmarshal(addition, &added); err != nil {
			return nil, err
		}
		if old != nil {
			known = old.value.(V)
		}
		merged := rules.Merge(known, added)
		return &record{value: merged, until: rules.Until(merged)}, nil
	}
	l.tables[kind] = &table{merge: merge, limit: rules.Bytes, records: map[string]*record{}}
	return &Table[V]{ledger: l, kind: kind, table: l.tables[kind]}
}

// Add merges a value into a record. If that changes the record, the value is sent to all nodes, so it should have only
// what is new.
func (t *Table[V]) Add(key string, v V) { t.add(key, v, true) }

// AddLocal is like Add, for a value that the running nodes learn by themselves. It is not sent.
func (t *Table[V]) AddLocal(key string, v V) { t.add(key, v, false) }

func (t *Table[V]) add(key string, v V, isNews bool) {
	if t == nil {
		return
	}
	l := t.ledger
	raw, err := json.Marshal(v) // so that this node merges exactly what the others do
	if err != nil {
		l.log.Warn("record not shared", "key", key, "err", err)
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if e := (entry{t.kind, key, raw}); l.mergeLocked(e) && isNews {
		l.updates.add(e)
	}
}

// Get returns a record, or the zero value.
func (t *Table[V]) Get(key string) (v V) {
	if t == nil {
		return v
	}
	t.ledger.mu.Lock()
	defer t.ledger.mu.Unlock()
	if r := t.records[key]; r != nil {
		return r.value.(V)
	}
	return v
}

// All returns all records, by key.
func (t *Table[V]) All() map[string]V {
	if t == nil {
		return nil
	}
	t.ledger.mu.Lock()
	defer t.ledger.mu.Unlock()
	out := make(map[string]V, len(t.records))
	for key, r := range t.records {
		out[key] = r.value.(V)
	}
	return out
}

// Version changes whenever a record does. It is 0 until there is one.
func (t *Table[V]) Version() uint64 {
	if t == nil {
		return 0
	}
	t.ledger.mu.Lock()
	defer t.ledger.mu.Unlock()
	return t.version
}
