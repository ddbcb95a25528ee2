package gossip

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// snapshot is the part of a State that survives a restart.
type snapshot struct {
	_          struct{} `cbor:",toarray"`
	Format     uint8
	Pins       map[string][]byte
	NodeStates []Contents
	Records    []Record
}

const snapshotFormat = 1

// storedCodec decodes stored state, which has a key for each node and more records than a message may have.
var storedCodec = rpc.CBOR(cbor.DecOptions{
	MaxNestedLevels:   8,
	MaxArrayElements:  2 * maxRecords,
	MaxMapPairs:       2 * maxRecords,
	ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
})

func decodeSnapshot(data []byte) (*snapshot, error) {
	var in snapshot
	if err := storedCodec.Unmarshal(data, &in); err != nil {
		return nil, fmt.Errorf("gossip: stored state: %w: %w", errMalformed, err)
	}
	if in.Format != snapshotFormat {
		return nil, fmt.Errorf("gossip: stored state has format %d, want %d: %w", in.Format, snapshotFormat, errMalformed)
	}
	return &in, nil
}

// Snapshot encodes the whole state.
func (s *State) Snapshot() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshotLocked()
}

func (s *State) snapshotLocked() ([]byte, error) {
	out := snapshot{Format: snapshotFormat, Pins: map[string][]byte{}}
	for node, key := range s.pins {
		out.Pins[node] = key
	}
	size := s.replicated.bytes
	for _, ns := range s.states {
		size += headSize + ns.bytes + ns.Len()*entryOverhead
		out.NodeStates = append(out.NodeStates, *ns.contents(allBuckets))
	}
	out.Records = slices.Collect(maps.Values(s.replicated.records))
	return marshalLarge(&out, size)
}

// marshalLarge encodes a value of about size bytes. The codec would double a buffer, copy it and keep it in a pool, which
// takes several times the memory of the state.
func marshalLarge(v any, size int) ([]byte, error) {
	out := bytes.NewBuffer(make([]byte, 0, size+size/16))
	err := cbor.MarshalToBuffer(v, out)
	return out.Bytes(), err
}

// Restore loads the result of [State.Snapshot], including this node's own states, which continue from their stored
// versions. Node states with an invalid signature are skipped and named in the error; they are fetched again. If the
// snapshot as a whole is malformed, nothing is loaded.
func (s *State) Restore(data []byte) error {
	in, err := decodeSnapshot(data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved = nil // the restored data is not tracked, so the next increment needs a new checkpoint
	var errs []error
	for node, key := range in.Pins {
		if node != s.self && len(key) == ed25519.PublicKeySize {
			s.pins[node] = key
		}
	}
	for i := range in.NodeStates {
		errs = append(errs, s.restoreState(&in.NodeStates[i]))
	}
	for i := range in.Records {
		errs = append(errs, s.restoreRecord(&in.Records[i]))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("gossip: stored state: %w", err)
	}
	return nil
}

// maxEpochStep is the most that a restart adds to the epoch of the endpoints. It is small, because other nodes read that epoch
// as the time at which this node began with an empty state. It is prime, so that a coarse clock yields all steps.
const maxEpochStep = 251

// resume continues this node's restored states in a later epoch. Before a crash, the node may have sent changes that it
// had not stored. If it gave their versions to other changes, the nodes that have the former would never fetch the latter.
// The epochs depend on the clock, because a node can start twice from the same state: from a backup, or if its store fails.
func (s *State) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := uint64(s.clock.now().UnixMilli())
	endpoints, edges := s.states[stateID{s.self, Endpoints}], s.states[stateID{s.self, Edges}]
	s.beginEpoch(endpoints, endpoints.head.Version.Epoch+1+now%maxEpochStep)
	s.beginEpoch(edges, max(edges.head.Version.Epoch+1, now))
}

// restoreRecord accepts a record regardless of its timestamp, which was checked when it was stored. This node's clock
// may be far behind after a restart.
func (s *State) restoreRecord(r *Record) error {
	if err := r.check(); err != nil {
		return err
	}
	changed, err := s.merge(r)
	if changed {
		s.noteReceived(r.ID())
	}
	return err
}

func (s *State) restoreState(c *Contents) error {
	if err := c.check(); err != nil {
		return err
	}
	key, err := s.pinOf(c.Head.Owner)
	if err != nil {
		return err
	}
	ns := newNodeState(c.Head.Owner, c.Head.Kind, 0)
	changed, err := ns.replace(c, key)
	if err != nil {
		return err
	}
	if old := s.states[stateID{c.Head.Owner, c.Head.Kind}]; old != nil {
		s.toggleState(old)
		if c.Head.Owner != s.self {
			s.stateBytes[c.Head.Kind] -= old.bytes
		}
	}
	if c.Head.Owner != s.self {
		s.stateBytes[c.Head.Kind] += ns.bytes
	}
	s.setState(ns)
	for _, e := range changed {
		s.changes.entry(c.Head.Owner, c.Head.Kind, e.Key)
	}
	return nil
}
