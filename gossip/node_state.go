package gossip

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// Kind is the type of the entries of a node state.
type Kind uint8

const (
	Endpoints Kind = iota + 1 // the workloads that run on the node
	Edges                     // the connections that the node saw
)

func (k Kind) String() string {
	switch k {
	case Endpoints:
		return "endpoints"
	case Edges:
		return "edges"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Hash is a SHA-256.
type Hash [sha256.Size]byte

// Version orders the versions of one node state. The epoch is the time in milliseconds at which the owner began with an
// empty or outdated state. Each restart raises it; for endpoints, only by a fraction of a second.
type Version struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64
	Seq   uint64
}

// Before reports whether v is older than w.
func (v Version) Before(w Version) bool {
	if v.Epoch != w.Epoch {
		return v.Epoch < w.Epoch
	}
	return v.Seq < w.Seq
}

// Head describes one version of a node state, and is signed by its owner.
type Head struct {
	_       struct{} `cbor:",toarray"`
	Owner   string
	Kind    Kind
	Version Version
	Count   uint32 // entries
	Root    Hash   // the hash of all entries; see [NodeState]
	Sign    []byte // ed25519 over all of the above
}

// signed returns the bytes that the signature covers.
func (h *Head) signed() []byte {
	b := []byte("bulkhead book 1\x00")
	b = append(b, byte(h.Kind))
	b = binary.BigEndian.AppendUint64(b, h.Version.Epoch)
	b = binary.BigEndian.AppendUint64(b, h.Version.Seq)
	b = binary.BigEndian.AppendUint32(b, h.Count)
	b = append(b, h.Root[:]...)
	return append(b, h.Owner...)
}

// verify returns an error unless the head was signed with the key.
func (h *Head) verify(key ed25519.PublicKey) error {
	if len(key) != ed25519.PublicKeySize || !ed25519.Verify(key, h.signed(), h.Sign) {
		return fmt.Errorf("%s of node %q at %d/%d: signature is not the node's: %w",
			h.Kind, h.Owner, h.Version.Epoch, h.Version.Seq, ErrForged)
	}
	return nil
}

// Errors of rejected messages.
var (
	ErrForged = errors.New("forged")
	ErrStale  = errors.New("not newer than what is known")
	ErrGap    = errors.New("changes in between were missed")
)

// buckets is the number of separately hashed parts of a node state, which lets two nodes find the part that differs.
const buckets = 16

// Entry is a key and its value in a node state.
type Entry struct {
	_     struct{} `cbor:",toarray"`
	Key   string
	Value []byte
}

// NodeState has one owner's entries of one kind. Keys are assigned to buckets by their hash. The hash of a bucket
// covers its entries in key order, and the root covers the hashes of the buckets. It is not safe for concurrent use.
type NodeState struct {
	head    Head
	entries [buckets][]Entry // sorted by key
	hashes  [buckets]Hash
	bytes   int      // total size of the keys and values
	recent  []change // on the owner only: the latest changes, oldest first
}

// change records that the owner wrote a key.
type change struct {
	seq uint64
	key string
	at  time.Time
}

// maxRecent limits the changes that a broadcast can include.
const maxRecent = 64

func newNodeState(owner string, kind Kind, epoch uint64) *NodeState {
	ns := &NodeState{head: Head{Owner: owner, Kind: kind, Version: Version{Epoch: epoch}}}
	for i := range ns.hashes {
		ns.hashes[i] = emptyBucket
	}
	ns.head.Root = rootOf(&ns.hashes)
	return ns
}

var emptyBucket = hashBucket(nil)

// Len returns the number of entries.
func (ns *NodeState) Len() int { return int(ns.head.Count) }

// Get returns the value of an entry. The caller must not modify it.
func (ns *NodeState) Get(key string) ([]byte, bool) {
	list := ns.entries[bucketOf(key)]
	if i, ok := findEntry(list, key); ok {
		return list[i].Value, true
	}
	return nil, false
}

func findEntry(list []Entry, key string) (int, bool) {
	return slices.BinarySearchFunc(list, key, func(e Entry, key string) int { return strings.Compare(e.Key, key) })
}

// Entries returns all entries, sorted by key. The caller must not modify their values.
func (ns *NodeState) Entries() []Entry {
	out := slices.Concat(ns.entries[:]...)
	slices.SortFunc(out, func(x, y Entry) int { return strings.Compare(x.Key, y.Key) })
	return out
}

func bucketOf(key string) int {
	h := fnv.New32a()
	h.Write([]byte(key))
	s := h.Sum32()
	return int((s ^ s>>16) % buckets) // folds the high bits into the low ones
}

// put sets an entry, or deletes it if value is nil, and reports whether anything changed. It updates neither the
// version nor the hashes.
func (ns *NodeState) put(key string, value []byte) bool {
	bucket := bucketOf(key)
	list := ns.entries[bucket]
	i, exists := findEntry(list, key)
	switch {
	case value == nil && !exists:
		return false
	case value == nil:
		ns.bytes -= len(key) + len(list[i].Value)
		ns.entries[bucket] = slices.Delete(list, i, i+1)
		ns.head.Count--
	case !exists:
		ns.bytes += len(key) + len(value)
		ns.entries[bucket] = slices.Insert(list, i, Entry{Key: key, Value: value})
		ns.head.Count++
	case bytes.Equal(list[i].Value, value):
		return false
	default:
		ns.bytes += len(value) - len(list[i].Value)
		list[i].Value = value
	}
	return true
}

// rehash brings the hashes of some buckets up to date.
func (ns *NodeState) rehash(touched bucketSet) {
	for i := range ns.hashes {
		if touched.has(i) {
			ns.hashes[i] = hashBucket(ns.entries[i])
		}
	}
	ns.head.Root = rootOf(&ns.hashes)
}

// bucketSet is a set of bucket numbers.
type bucketSet uint16

const allBuckets = ^bucketSet(0)

func (s bucketSet) has(i int) bool     { return s>>i&1 == 1 }
func (s *bucketSet) add(i int)         { *s |= 1 << i }
func (s *bucketSet) addKey(key string) { s.add(bucketOf(key)) }

// rootOf returns the hash of the buckets' hashes.
func rootOf(h *[buckets]Hash) (out Hash) {
	s := sha256.New()
	for i := range h {
		s.Write(h[i][:])
	}
	s.Sum(out[:0])
	return out
}

func hashBucket(entries []Entry) (out Hash) {
	s := sha256.New()
	var n [8]byte
	for _, e := range entries {
		binary.BigEndian.PutUint32(n[:4], uint32(len(e.Key)))
		binary.BigEndian.PutUint32(n[4:], uint32(len(e.Value)))
		s.Write(n[:])
		s.Write([]byte(e.Key))
		s.Write(e.Value)
	}
	s.Sum(out[:0])
	return out
}

// write changes the owner's entries, and signs the result as a new version. A nil value deletes an entry. It reports
// whether anything changed.
func (ns *NodeState) write(entries []Entry, key ed25519.PrivateKey, now time.Time) bool {
	var touched bucketSet
	seq := ns.head.Version.Seq + 1
	for _, e := range entries {
		changed := ns.put(e.Key, e.Value)
		if changed {
			touched.addKey(e.Key)
			ns.recent = append(ns.recent, change{seq, e.Key, now})
		}
	}
	if touched == 0 {
		return false
	}
	ns.recent = ns.recent[max(0, len(ns.recent)-maxRecent):]
	ns.head.Version.Seq = seq
	ns.rehash(touched)
	ns.seal(key)
	return true
}

func (ns *NodeState) seal(key ed25519.PrivateKey) { ns.head.Sign = ed25519.Sign(key, ns.head.signed()) }
