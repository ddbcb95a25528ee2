package gossip

import (
	"crypto/ed25519"
	"fmt"
	"slices"
)

// Draft prepares a write to a replicated key without applying it, so that the caller can store it before calling
// [State.Put]. A nil value is a deletion. It returns the same errors as [State.Set].
func (s *State) Draft(class, key string, value []byte) (Record, error) {
	return s.DraftAfter(0, class, key, value)
}

// DraftAfter is like [State.Draft] for a write that must also be later than a write to another key.
func (s *State) DraftAfter(after Timestamp, class, key string, value []byte) (Record, error) {
	old, _ := s.Look(class, key)
	rec := Record{Class: class, Key: key, Time: s.clock.next(max(after, old.Time)), Node: s.self, Value: value}
	if err := rec.check(); err != nil {
		return Record{}, fmt.Errorf("gossip: set: %w", err)
	}
	if s.check != nil {
		rank, err := s.check(rec)
		if err != nil {
			return Record{}, fmt.Errorf("gossip: set %s %q: %w: %w", class, key, ErrNotAllowed, err)
		}
		rec.rank = rank
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, had := s.replicated.records[rec.ID()]; had && !rec.beats(&old) {
		return Record{}, fmt.Errorf("gossip: set: %s %q: %w", class, key, ErrOutranked)
	}
	return rec, nil
}

// Put applies and broadcasts drafted writes as one change, with their original timestamps, even after a restart. It skips
// writes that the current records supersede. If one fails, it still applies the others.
func (s *State) Put(list ...Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	base := s.markState()
	var written []Record
	var failed error
	for _, rec := range list {
		changed, err := s.admit(&rec)
		if err != nil {
			failed = fmt.Errorf("gossip: set: %w", err)
		}
		if changed {
			written = append(written, rec)
		}
	}
	slices.SortFunc(written, compareKeys) // as in the response to a pull, which then needs no second compression
	s.publish(base, written)
	return failed
}

// KeyOf returns the public key of a node, or nil if it is unknown.
func (s *State) KeyOf(node string) ed25519.PublicKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.pins[node])
}

// Look returns the record of a replicated key, even if it is a deletion. It returns false if the key was never written
// or its deletion has expired.
func (s *State) Look(class, key string) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rec, ok := s.replicated.records[ID{Class: class, Key: key}]
	return rec, ok
}

// Latest returns a message for [State.Receive] with the latest changes of this node's own state, and the resulting
// version. It is for nodes that should not wait for the broadcast. The message is nil if the changes are too large.
func (s *State) Latest(kind Kind) ([]byte, Version) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ns := s.states[stateID{s.self, kind}]
	d := ns.delta(maxBroadcastBytes, s.clock.now().Add(-repeatWindow))
	if d == nil {
		return nil, ns.head.Version
	}
	return encode(msgDelta, d), ns.head.Version
}
