package gossip

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"
)

// Record is one write to the cluster's state.
type Record struct {
	_     struct{} `cbor:",toarray"`
	Class string   // defined by the daemon, such as "policy" or "mode"
	Key   string
	Time  Timestamp
	Node  string // the writer
	Value []byte // nil: deleted

	rank uint64 // the result of [StateConfig.Check]
}

// ID identifies a replicated key.
type ID struct {
	_     struct{} `cbor:",toarray"`
	Class string
	Key   string
}

func (r *Record) ID() ID { return ID{Class: r.Class, Key: r.Key} }

// beats orders two writes to the same key, identically on every node. The higher rank wins, so that an old signature
// never beats a new one, whatever its timestamp. Then the later time wins, and then the greater node name. The value
// breaks any remaining tie.
func (r *Record) beats(other *Record) bool {
	order := cmp.Or(
		cmp.Compare(r.rank, other.rank),
		cmp.Compare(r.Time, other.Time),
		cmp.Compare(r.Node, other.Node),
		cmp.Compare(len(r.Value), len(other.Value)),
		slices.Compare(r.Value, other.Value),
	)
	return order > 0
}

// hash covers all fields that are sent.
func (r *Record) hash() (out [16]byte) {
	s := sha256.New()
	var n [8]byte
	for _, text := range [][]byte{[]byte(r.Class), []byte(r.Key), []byte(r.Node), r.Value} {
		binary.BigEndian.PutUint64(n[:], uint64(len(text)))
		s.Write(n[:])
		s.Write(text)
	}
	binary.BigEndian.PutUint64(n[:], uint64(r.Time))
	s.Write(n[:])
	s.Write([]byte{b2i(r.Value == nil)})
	copy(out[:], s.Sum(nil))
	return out
}

func b2i(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// parts is the number of separately hashed parts of the replicated keys.
const parts = 64

// ReplicatedKeys are the key-value pairs of the cluster. Two nodes have the same records if their hashes are equal. It
// is not safe for concurrent use.
type ReplicatedKeys struct {
	records map[ID]Record
	hashes  [parts]uint64 // for each part, the XOR of the hashes of its records
	bytes   int

	revision  uint64        // counts the records that this node has stored
	revisions map[ID]uint64 // the revision at which each was stored
}

// Limits of the cluster's state.
const (
	maxRecords     = 200_000
	maxRecordBytes = 64 << 20
	// tombstoneLife is how long a deletion is remembered. A node that was down for longer can bring a deleted key back;
	// see [State.Expire].
	tombstoneLife = 30 * 24 * time.Hour
)

var errFull = errors.New("the cluster's state is full")

func newReplicated() *ReplicatedKeys {
	return &ReplicatedKeys{records: map[ID]Record{}, revisions: map[ID]uint64{}}
}

func partOf(id ID) int {
	h := fnv.New32a()
	h.Write([]byte(id.Class))
	h.Write([]byte{0})
	h.Write([]byte(id.Key))
	s := h.Sum32()
	return int((s ^ s>>16) % parts)
}

// toggle adds a record to the hash of its part, or removes it. The hashes are combined by XOR, so the same operation does
// both.
func (r *ReplicatedKeys) toggle(rec *Record) {
	h := rec.hash()
	r.hashes[partOf(rec.ID())] ^= binary.BigEndian.Uint64(h[:])
}

// put stores a record if it beats the current one, and reports whether it did. It fails if the state is full.
func (r *ReplicatedKeys) put(rec Record) (bool, error) {
	id := rec.ID()
	old, had := r.records[id]
	if had && !rec.beats(&old) {
		return false, nil
	}
	bytes := r.bytes + len(rec.Value) - len(old.Value)
	tooMany := !had && len(r.records) >= maxRecords
	tooLarge := bytes > maxRecordBytes && len(rec.Value) > len(old.Value)
	if tooMany || tooLarge {
		return false, fmt.Errorf("%s %q: %w (%d records, %d MiB)", rec.Class, rec.Key, errFull, len(r.records), r.bytes>>20)
	}
	if had {
		r.toggle(&old)
	}
	r.records[id] = rec
	r.revision++
	r.revisions[id] = r.revision
	r.bytes = bytes
	r.toggle(&rec)
	return true, nil
}

// drop removes a record without leaving a tombstone.
func (r *ReplicatedKeys) drop(id ID) {
	if old, had := r.records[id]; had {
		r.toggle(&old)
		r.bytes -= len(old.Value)
		delete(r.records, id)
		delete(r.revisions, id)
	}
}

// Get returns the record of a key, or false if it was never written or is deleted.
func (r *ReplicatedKeys) Get(id ID) (Record, bool) {
	rec, ok := r.records[id]
	return rec, ok && rec.Value != nil
}

// List returns the records of a class, without deletions, sorted by key.
func (r *ReplicatedKeys) List(class string) []Record {
	var out []Record
	for id, rec := range r.records {
		if id.Class == class && rec.Value != nil {
			out = append(out, rec)
		}
	}
	slices.SortFunc(out, func(a, b Record) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

// expire removes the tombstones that are older than tombstoneLife.
func (r *ReplicatedKeys) expire(now time.Time) (expired []ID) {
	for id, rec := range r.records {
		if rec.Value == nil && now.Sub(rec.Time.Time()) > tombstoneLife {
			r.drop(id)
			expired = append(expired, id)
		}
	}
	return expired
}
