// Package ledger keeps the observations that must outlast the node that made them, such as the evidence of a shadow.
// Every node has a copy. A component registers a [Table] for its kind of record, and adds to it what it observes.
//
// Records are keyed by their subject, and merge idempotently in any order. Their number therefore does not grow with the
// nodes that a cluster has had, and nothing happens when a node is removed, so that needs no warning. An addition is
// broadcast as an update. A node that missed it, or joined later, gets it by comparing its copy with another one (sync.go).
//
// Learned edges have their own archive, whose protocol earlier releases share. Those releases ignore the ledger.
//
// A node without a cluster has a nil [Ledger], whose tables are nil and empty.
package ledger

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// maxRecord limits the bytes of one record with its key.
	maxRecord = 256 << 10
	// maxKey limits the bytes of a key.
	maxKey = 1024
	// nearlyFullPercent is the share of its limit at which a table is reported.
	nearlyFullPercent = 80
)

// Ledger is one node's copy. It is safe for concurrent use.
type Ledger struct {
	store   *store.Store
	log     *slog.Logger
	now     func() time.Time
	pull    *fanout.Call[pullRequest, pullResponse]
	flusher routine.Flusher
	tables  map[string]*table // by kind; constant once the node has started

	mu      sync.Mutex   // also guards the tables
	sums    buckets.Sums // the XOR of the records' sums
	dirty   map[entryID]bool
	pulled  map[uint64]bool // the sums of the copies that CatchUp has merged
	updates updateQueue
	dropped int // records that exceeded a limit since the last save
}

// entryID identifies a record in all tables.
type entryID struct{ kind, key string }

func (id entryID) String() string { return id.kind + " " + id.key }

func (id entryID) bucket() int { return int(hash(id.String(), nil) % buckets.Count) }

// entry is a record, or an addition to one, as nodes send it.
type entry struct {
	Kind  string          `json:"kind"`
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

func hash(id string, value []byte) uint64 {
	sum := sha256.Sum256(append([]byte(id), value...))
	return binary.BigEndian.Uint64(sum[:])
}

// New returns an empty Ledger.
func New(s *store.Store, hub *fanout.Hub, log *slog.Logger, now func() time.Time) *Ledger {
	l := &Ledger{
		store:   s,
		log:     log,
		now:     now,
		flusher: routine.NewFlusher(),
		tables:  map[string]*table{},
		dirty:   map[entryID]bool{},
		updates: updateQueue{filled: make(chan struct{}, 1)},
	}
	l.pull = fanout.RegisterPlain(hub, "ledger", rpc.JSON, l.onPull)
	return l
}

// mergeLocked merges an entry and reports whether its record changed. It ignores the kinds of later releases.
func (l *Ledger) mergeLocked(e entry) bool {
	t := l.tables[e.Kind]
	if t == nil || len(e.Key) > maxKey || len(e.Value) > maxRecord {
		return false
	}
	id, old := entryID{e.Kind, e.Key}, t.records[e.Key]
	next, err := t.merge(old, e.Value)
	var raw []byte
	if err == nil {
		raw, err = json.Marshal(next.value)
	}
	if err != nil {
		l.log.Debug("record refused", "key", id, "err", err)
		return false
	}

	next.sum, next.size = hash(id.String(), raw), len(e.Key)+len(raw)
	switch {
	case old != nil && old.sum == next.sum, next.expired(l.now()):
		return false
	case next.size > maxRecord:
		l.dropped++
		return false
	}
	l.putLocked(id, next)
	if !t.warned && t.bytes >= t.limit*nearlyFullPercent/100 {
		t.warned = true
		l.log.Warn("records approach their limit, beyond which the oldest end with their node", "kind", e.Kind, "bytes", t.bytes, "limit", t.limit)
	}
	for t.bytes > t.limit {
		l.putLocked(entryID{e.Kind, t.leastNeeded()}, nil)
		l.dropped++
	}
	return true
}

// putLocked replaces a record; nil deletes it.
func (l *Ledger) putLocked(id entryID, r *record) {
	t, bucket := l.tables[id.kind], id.bucket()
	if old := t.records[id.key]; old != nil {
		delete(t.records, id.key)
		l.sums[bucket] ^= old.sum
		t.bytes -= old.size
	}
	if r != nil {
		r.bucket = bucket
		t.records[id.key] = r
		l.sums[bucket] ^= r.sum
		t.bytes += r.size
	}
	t.version++
	l.dirty[id] = true
	l.flusher.Mark()
}

// expireLocked removes the records whose time has passed.
func (l *Ledger) expireLocked() {
	now := l.now()
	for kind, t := range l.tables {
		for key, r := range t.records {
			if r.expired(now) {
				l.putLocked(entryID{kind, key}, nil)
			}
		}
	}
}

// Restore loads the stored copy. Other nodes have the records too, so an error is only logged.
func (l *Ledger) Restore() {
	if l == nil {
		return
	}
	stored, err := store.Ledger(l.store)
	if err != nil {
		l.log.Error("records of other nodes lost", "err", err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for name, raw := range stored {
		kind, key, _ := strings.Cut(name, " ")
		if l.mergeLocked(entry{kind, key, raw}) {
			delete(l.dirty, entryID{kind, key})
		} else if l.tables[kind] != nil { // it has expired, so the next save deletes it
			l.dirty[entryID{kind, key}] = true
		}
	}
}

// Run stores the changed records until ctx ends.
func (l *Ledger) Run(ctx context.Context) {
	if l != nil {
		l.flusher.Run(ctx, l.save)
	}
}

// save stores the changed records, and reports whether it could.
func (l *Ledger) save() bool {
	l.mu.Lock()
	dirty, dropped := l.dirty, l.dropped
	l.dirty, l.dropped = map[entryID]bool{}, 0
	changed := map[string][]byte{}
	for id := range dirty {
		changed[id.String()] = l.tables[id.kind].records[id.key].encode()
	}
	l.mu.Unlock()

	if dropped > 0 {
		l.log.Warn("records exceed their limit, and end with their node", "lost", dropped)
	}
	err := store.PutLedger(l.store, changed)
	if err == nil {
		return true
	}
	l.log.Warn("records of other nodes not stored", "err", err)
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range dirty {
		l.dirty[id] = true
	}
	return false
}
