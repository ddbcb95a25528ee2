package gossip

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// State is what a node holds of the cluster's state, its own part of it included. Safe for concurrent
// use.
type State struct {
	self  string
	key   ed25519.PrivateKey
	clock clock

	mu         sync.Mutex
	states     map[stateID]*NodeState
	stateBytes int           // of other nodes' node states
	stateParts [parts]uint64 // hashes of node states' versions, XORed
	replicated *ReplicatedKeys
	pins       map[string]ed25519.PublicKey // by node: whose signature its node states carry
	changes    changes
	unsaved    *unsaved         // nil until Checkpoint is called
	fetching   map[any]struct{} // stateID or ID: what news told of, to be passed on when it is here
	orphaned   func([]Entry)    // see [Config].Orphaned
	check      func(Record) (uint64, error)
	outbox     func(name string, full, brief []byte) // queues a broadcast; a later one of the same name takes its place
}

type stateID struct {
	owner string
	kind  Kind
}

// Config of a State.
type StateConfig struct {
	Node string             // this node's name
	Key  ed25519.PrivateKey // signs its node states; lasts as long as the node does
	Now  func() time.Time
	// Broadcast queues a message for all nodes; one of the same name that waits still is replaced.
	// It must not block nor call the State.
	// Brief says in a few bytes that there is news; nil: full is short.
	Broadcast func(name string, full, brief []byte)
	// Check says whether a write to a replicated key may be taken, and its rank among the writes to the same
	// key: the higher one wins, whatever their times. It must say the same on all nodes, must not block
	// nor call the State. nil: all may, with rank 0.
	Check func(Record) (rank uint64, err error)
}

// NewState makes the state of a node that knows nothing yet but itself.
func NewState(c StateConfig) *State {
	s := &State{
		self: c.Node, key: c.Key, clock: clock{now: c.Now},
		states: map[stateID]*NodeState{}, replicated: newReplicated(), pins: map[string]ed25519.PublicKey{},
		fetching: map[any]struct{}{},
		changes:  newChanges(), outbox: c.Broadcast, check: c.Check,
	}
	s.pins[c.Node] = c.Key.Public().(ed25519.PublicKey)
	for _, k := range []Kind{Endpoints, Edges} {
		b := newNodeState(c.Node, k, uint64(c.Now().UnixMilli()))
		b.seal(c.Key)
		s.setState(b)
	}
	return s
}

// packet is how many bytes of a broadcast fit beside memberlist's own in a UDP packet of 1,400 bytes.
const packet = 1100

// Write changes entries of this node's own node state; those without a value are deleted. False: all was so.
// Errors: an entry, or the node state, is too large; nothing is written then.
func (s *State) Write(kind Kind, entries ...Entry) (bool, error) {
	if err := errors.Join(checkNodeState(s.self, kind), checkEntries(entries)); err != nil {
		return false, fmt.Errorf("gossip: write %s: %w", kind, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.states[stateID{s.self, kind}]
	if more := sizeOf(entries); b.Len()+len(entries) > maxStateEntries || b.bytes+more > maxStateBytes {
		return false, fmt.Errorf("gossip: write %s: %d entries (%d KiB) and %d more (%d KiB): at most %d entries and %d KiB",
			kind, b.Len(), b.bytes>>10, len(entries), more>>10, maxStateEntries, maxStateBytes>>10)
	}
	s.toggleState(b)
	written := b.write(entries, s.key, s.clock.now())
	s.toggleState(b)
	if written {
		s.unsaved.addState(stateID{s.self, kind}, entries)
		s.announceState(b)
	}
	return written, nil
}

func sizeOf(entries []Entry) (n int) {
	for i := range entries {
		n += len(entries[i].Key) + len(entries[i].Value)
	}
	return n
}

// Set writes to a replicated key of the cluster; a nil value deletes. Errors: too large, no room.
func (s *State) Set(class, key string, value []byte) (Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rec := Record{Class: class, Key: key, Time: s.clock.next(s.replicated.records[ID{Class: class, Key: key}].Time), Node: s.self, Value: value}
	if err := (&records{List: []Record{rec}}).check(); err != nil {
		return Record{}, fmt.Errorf("gossip: set: %w", err)
	}
	if news, err := s.admit(&rec); err != nil {
		return Record{}, fmt.Errorf("gossip: set: %w", err)
	} else if !news {
		return Record{}, fmt.Errorf("gossip: set: %s %q: %w", class, key, ErrOutranked)
	}
	s.announceRecord(&rec)
	return rec, nil
}

// clear deletes all entries of this node's own node state.
func (s *State) clear(kind Kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.states[stateID{s.self, kind}]
	gone := b.Entries()
	for i := range gone {
		gone[i].Value = nil
	}
	s.toggleState(b)
	written := b.write(gone, s.key, s.clock.now())
	s.toggleState(b)
	if written {
		s.unsaved.addState(stateID{s.self, kind}, gone)
		s.announceState(b)
	}
}

// Entries lists a node's node state, by key. They must not be written to.
func (s *State) Entries(owner string, kind Kind) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.states[stateID{owner, kind}]; b != nil {
		return b.Entries()
	}
	return nil
}

// Version is which state of a node's node state this node holds; zero: none.
func (s *State) Version(owner string, kind Kind) Version {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.states[stateID{owner, kind}]; b != nil {
		return b.head.Version
	}
	return Version{}
}

// Owners lists the nodes that it holds node states of, sorted.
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

// Get reads a replicated key; false: never written, or deleted.
func (s *State) Get(class, key string) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicated.Get(ID{Class: class, Key: key})
}

// List reads all replicated keys of a class, by key.
func (s *State) List(class string) []Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicated.List(class)
}

// Pin says which key a node signs with; without it no node state of that node is taken. Errors: another key
// is pinned already: somebody pretends to be that node, or it was set up anew, and must be forgotten
// first.
func (s *State) Pin(node string, key ed25519.PublicKey) error {
	if len(key) != ed25519.PublicKeySize {
		return fmt.Errorf("gossip: node %q: key of %d bytes, want %d: %w", node, len(key), ed25519.PublicKeySize, errMalformed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if have, ok := s.pins[node]; ok {
		if !have.Equal(key) {
			return fmt.Errorf("gossip: node %q presents a different key: %w; if it was reinstalled, forget the node first: bulkhead cluster forget %s", node, errImpostor, node)
		}
		return nil
	}
	s.pins[node] = slices.Clone(key)
	s.unsaved.addPin(node)
	return nil
}

// Forget drops all that a node owns, and its key. What others say of it is not taken until it is
// pinned again. This node itself cannot be forgotten.
func (s *State) Forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if node == s.self {
		return
	}
	delete(s.pins, node)
	s.unsaved.addPin(node)
	for _, k := range []Kind{Endpoints, Edges} {
		id := stateID{node, k}
		b := s.states[id]
		if b == nil {
			continue
		}
		s.toggleState(b)
		s.stateBytes -= b.bytes
		delete(s.states, id)
		entries := b.Entries()
		s.unsaved.addState(id, entries)
		for _, e := range entries {
			s.changes.entry(node, k, e.Key)
		}
		if k == Edges && s.orphaned != nil {
			s.orphaned(entries)
		}
	}
}

// Expire forgets deletions that everybody must have heard of by now.
func (s *State) Expire() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	expired := s.replicated.expire(s.clock.now())
	for _, id := range expired {
		s.unsaved.addRecord(id)
	}
	return len(expired)
}

// setState puts a node state in its place.
func (s *State) setState(b *NodeState) {
	s.states[stateID{b.head.Owner, b.head.Kind}] = b
	s.toggleState(b)
}

// toggleState puts a node state's version in or out of the hashes.
func (s *State) toggleState(b *NodeState) {
	h := stateHash(&b.head)
	s.stateParts[partOfOwner(b.head.Owner)] ^= h
}

func stateHash(h *Head) uint64 {
	rec := Record{Class: h.Kind.String(), Key: h.Owner, Time: Timestamp(h.Version.Epoch), Value: binary.BigEndian.AppendUint64(h.Root[:], h.Version.Seq)}
	sum := rec.hash()
	return binary.BigEndian.Uint64(sum[:])
}

func partOfOwner(owner string) int { return partOf(ID{Key: owner}) }

// announceState queues a node state's last changes for all nodes, or, where they are too large for a packet,
// that there are some.
func (s *State) announceState(b *NodeState) {
	if d := b.delta(packet, s.clock.now().Add(-repeated)); d != nil {
		s.outbox(stateName(&b.head), encode(msgDelta, d), newsOf(&b.head))
		return
	}
	s.announceNews(b)
}

func stateName(h *Head) string { return "state " + h.Kind.String() + " " + h.Owner }

func headOf(b *NodeState) stateHead {
	return stateHead{Owner: b.head.Owner, Kind: b.head.Kind, Version: b.head.Version}
}

func (s *State) announceRecord(r *Record) {
	name := strings.Join([]string{"record", r.Class, r.Key}, " ")
	news := encode(msgNews, &heads{Keys: []recordHead{r.head()}})
	if m := encode(msgWrite, &records{List: []Record{*r}}); len(m) <= packet {
		s.outbox(name, m, news)
		return
	}
	s.outbox(name, news, nil)
}
