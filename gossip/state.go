package gossip

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// State is one node's copy of the cluster's state, including its own part. It is safe for concurrent use.
type State struct {
	self  string
	key   ed25519.PrivateKey
	clock clock

	mu         sync.Mutex
	states     map[stateID]*NodeState
	stateBytes [Edges + 1]int // the size of the states of other nodes, by kind
	stateParts [parts]uint64  // for each part, the XOR of the hashes of its heads
	replicated *ReplicatedKeys
	pins       map[string]ed25519.PublicKey // the key with which each node signs its state
	changes    changes
	unsaved    *unsaved         // nil until Checkpoint is called
	fetching   map[any]struct{} // announced data that is forwarded when it arrives, by stateID or ID
	orphaned   func([]Entry)    // see [Config].Orphaned
	check      func(Record) (uint64, error)
	outbox     func(name string, full, brief []byte) // see [StateConfig].Broadcast

	withholding bool // see [Config].Withhold

	urgent     func(Record) bool
	ancestry   ancestry
	transfers  transfers
	received   map[ID]struct{} // the keys that [State.TakeRecords] returns next
	lags       map[string]lag  // by member
	fellBehind chan struct{}   // size 1: a lag was noted
}

type stateID struct {
	owner string
	kind  Kind
}

// StateConfig configures a [State].
type StateConfig struct {
	Node string             // this node's name
	Key  ed25519.PrivateKey // signs this node's state, and must not change
	Now  func() time.Time
	// Broadcast queues a message for all nodes, replacing a queued one with the same name. brief is a short
	// announcement of it, or nil if full is short. It must not block or call the State.
	Broadcast func(name string, full, brief []byte)
	// Check accepts or rejects a write to a replicated key, and returns its rank. Among writes to the same key, the
	// higher rank wins regardless of time. It must give the same result on all nodes, and must not block or call the
	// State. If it is nil, all writes are accepted with rank 0.
	Check func(Record) (rank uint64, err error)
	// Urgent reports whether a write is also sent alone, so that it waits neither for the rest of its change nor for
	// earlier ones. It must not block or call the State. If it is nil, no write is urgent.
	Urgent func(Record) bool
}

// NewState returns the state of a node that knows only itself.
func NewState(c StateConfig) *State {
	s := &State{
		self:       c.Node,
		key:        c.Key,
		clock:      clock{now: c.Now},
		states:     map[stateID]*NodeState{},
		replicated: newReplicated(),
		pins:       map[string]ed25519.PublicKey{},
		fetching:   map[any]struct{}{},
		changes:    newChanges(),
		outbox:     c.Broadcast,
		check:      c.Check,
		urgent:     c.Urgent,
		ancestry:   ancestry{states: map[digest]ancestor{}},
		received:   map[ID]struct{}{},
		lags:       map[string]lag{},
		fellBehind: make(chan struct{}, 1),
	}
	if s.urgent == nil {
		s.urgent = func(Record) bool { return false }
	}
	s.pins[c.Node] = c.Key.Public().(ed25519.PublicKey)
	for _, k := range []Kind{Endpoints, Edges} {
		ns := newNodeState(c.Node, k, uint64(c.Now().UnixMilli()))
		ns.seal(c.Key)
		s.setState(ns)
	}
	return s
}

// maxBroadcastBytes is the size of a broadcast that fits into a UDP packet of 1,400 bytes, together with memberlist's own data.
const maxBroadcastBytes = 1100

// Write changes entries of this node's own state, and deletes those without a value. It reports whether anything
// changed. If an entry or the resulting state is too large, it writes nothing and returns an error.
func (s *State) Write(kind Kind, entries ...Entry) (bool, error) {
	if err := errors.Join(checkNodeState(s.self, kind), checkEntries(entries)); err != nil {
		return false, fmt.Errorf("gossip: write %s: %w", kind, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ns := s.states[stateID{s.self, kind}]
	more := sizeOf(entries)
	replaced := map[string]bool{}
	for _, e := range entries {
		if old, exists := ns.Get(e.Key); exists && !replaced[e.Key] {
			replaced[e.Key] = true
			more -= len(e.Key) + len(old)
		}
	}
	if ns.Len()+len(entries) > maxStateEntries || ns.bytes+more > maxStateBytes {
		return false, fmt.Errorf("gossip: write %s: %d entries (%d KiB) and %d more (%d KiB): at most %d entries and %d KiB",
			kind, ns.Len(), ns.bytes>>10, len(entries), more>>10, maxStateEntries, maxStateBytes>>10)
	}
	return s.writeOwn(ns, entries), nil
}

// writeOwn changes one of this node's own states and broadcasts the change. It reports whether there was one.
func (s *State) writeOwn(ns *NodeState, entries []Entry) bool {
	s.toggleState(ns) // removes the old version from the hashes
	written := ns.write(entries, s.key, s.clock.now())
	s.toggleState(ns) // adds the new one
	if written {
		s.unsaved.addState(stateID{s.self, ns.head.Kind}, entries)
		s.announceState(ns)
	}
	return written
}

// beginEpoch gives one of this node's own states a version that supersedes all those of earlier epochs.
func (s *State) beginEpoch(ns *NodeState, epoch uint64) {
	s.toggleState(ns)
	ns.head.Version = Version{Epoch: epoch}
	ns.recent = nil
	s.unsaved.addState(stateID{s.self, ns.head.Kind}, nil)
	ns.seal(s.key)
	s.toggleState(ns)
	s.announceState(ns)
}

func sizeOf(entries []Entry) (n int) {
	for i := range entries {
		n += len(entries[i].Key) + len(entries[i].Value)
	}
	return n
}

// Set writes a replicated key, or deletes it if value is nil. It fails if the record is too large, is rejected or
// outranked, or the state is full.
func (s *State) Set(class, key string, value []byte) (Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.replicated.records[ID{Class: class, Key: key}]
	rec := Record{Class: class, Key: key, Time: s.clock.next(old.Time), Node: s.self, Value: value}
	if err := rec.check(); err != nil {
		return Record{}, fmt.Errorf("gossip: set: %w", err)
	}
	base := s.markState()
	changed, err := s.admit(&rec)
	if err != nil {
		return Record{}, fmt.Errorf("gossip: set: %w", err)
	}
	if !changed {
		return Record{}, fmt.Errorf("gossip: set: %s %q: %w", class, key, ErrOutranked)
	}
	s.publish(base, []Record{rec})
	return rec, nil
}

// clear deletes all entries of this node's own state of one kind.
func (s *State) clear(kind Kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ns := s.states[stateID{s.self, kind}]
	deletions := ns.Entries()
	for i := range deletions {
		deletions[i].Value = nil
	}
	s.writeOwn(ns, deletions)
}

// Entries returns the entries of a node state, sorted by key. The caller must not modify their values.
func (s *State) Entries(owner string, kind Kind) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ns := s.states[stateID{owner, kind}]; ns != nil {
		return ns.Entries()
	}
	return nil
}

// Version returns the version of this node's copy of a node state, or zero if it has none.
func (s *State) Version(owner string, kind Kind) Version {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ns := s.states[stateID{owner, kind}]; ns != nil {
		return ns.head.Version
	}
	return Version{}
}

// Owners lists the nodes whose state this node has, sorted.
func (s *State) Owners() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for id := range s.states {
		out = append(out, id.owner)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Get returns the record of a replicated key, or false if it was never written or is deleted.
func (s *State) Get(class, key string) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicated.Get(ID{Class: class, Key: key})
}

// List returns the records of a class, without deletions, sorted by key.
func (s *State) List(class string) []Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicated.List(class)
}

// Pin records the key with which a node signs; its state is rejected until then. Pin fails if another key is already
// pinned, which means that the node is impersonated, or was reinstalled and must be forgotten first.
func (s *State) Pin(node string, key ed25519.PublicKey) error {
	if len(key) != ed25519.PublicKeySize {
		return fmt.Errorf("gossip: node %q: key of %d bytes, want %d: %w", node, len(key), ed25519.PublicKeySize, errMalformed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if have, ok := s.pins[node]; ok {
		if !have.Equal(key) {
			return fmt.Errorf("gossip: node %q presents a different key: %w; "+
				"if it was reinstalled, forget the node first; see: %s", node, errImpostor, command.ForgetNodeHelp())
		}
		return nil
	}
	s.pins[node] = slices.Clone(key)
	s.unsaved.addPin(node)
	return nil
}

// Forget removes the state and the key of a node. Data about it is rejected until it is pinned again. This node cannot
// forget itself.
func (s *State) Forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(node)
}

func (s *State) forgetLocked(node string) {
	if node == s.self {
		return
	}
	delete(s.pins, node)
	s.unsaved.addPin(node)
	for _, k := range []Kind{Endpoints, Edges} {
		id := stateID{node, k}
		ns := s.states[id]
		if ns == nil {
			continue
		}
		s.toggleState(ns)
		s.stateBytes[k] -= ns.bytes
		delete(s.states, id)
		entries := ns.Entries()
		s.unsaved.addState(id, entries)
		for _, e := range entries {
			s.changes.entry(node, k, e.Key)
		}
		if k == Edges && s.orphaned != nil {
			s.orphaned(entries)
		}
	}
}

// Expire removes the deletions that are old enough to have reached every node, and returns their number.
func (s *State) Expire() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.transfers.expire(s.clock.now())
	expired := s.replicated.expire(s.clock.now())
	for _, id := range expired {
		s.unsaved.addRecord(id)
		delete(s.received, id)
	}
	return len(expired)
}

// setState stores a node state and adds it to the hashes.
func (s *State) setState(ns *NodeState) {
	s.states[stateID{ns.head.Owner, ns.head.Kind}] = ns
	s.toggleState(ns)
}

// toggleState adds the version of a node state to the hashes, or removes it. The hashes are combined by XOR, so the same
// operation does both.
func (s *State) toggleState(ns *NodeState) {
	s.stateParts[partOfOwner(ns.head.Owner)] ^= stateHash(&ns.head)
}

// stateHash returns the hash of a version of a node state. It borrows the encoding of a record.
func stateHash(h *Head) uint64 {
	rec := Record{
		Class: h.Kind.String(),
		Key:   h.Owner,
		Time:  Timestamp(h.Version.Epoch),
		Value: binary.BigEndian.AppendUint64(h.Root[:], h.Version.Seq),
	}
	sum := rec.hash()
	return binary.BigEndian.Uint64(sum[:])
}

func partOfOwner(owner string) int { return partOf(ID{Key: owner}) }
