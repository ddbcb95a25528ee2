package gossip

import (
	"bytes"
	"errors"
	"fmt"
)

var (
	// ErrOutranked reports that the current value has a later signature, or that the new one has none.
	ErrOutranked = errors.New("the present value has a newer signature, or this one has none")
	// ErrNotAllowed reports that [StateConfig.Check] rejected a write.
	ErrNotAllowed = errors.New("not allowed")
)

// admit merges a local or received record and reports whether it changed the state. It fails if the timestamp is
// implausible, the check rejects the record, or the state is full.
func (s *State) admit(rec *Record) (bool, error) {
	if err := s.clock.checkPlausible(rec.Time); err != nil {
		return false, fmt.Errorf("%s %q: %w: %w", rec.Class, rec.Key, errMalformed, err)
	}
	return s.merge(rec)
}

// merge stores a record if it is allowed and beats the current one.
func (s *State) merge(rec *Record) (bool, error) {
	if old, had := s.replicated.records[rec.ID()]; had && rec.sameWrite(&old) {
		return false, nil // each record arrives several times, but is checked once
	}
	rec.rank = 0
	if s.check != nil {
		rank, err := s.check(*rec)
		if err != nil {
			return false, fmt.Errorf("%s %q of node %q: %w: %w", rec.Class, rec.Key, rec.Node, ErrNotAllowed, err)
		}
		rec.rank = rank
	}
	s.clock.observe(rec.Time)
	changed, err := s.replicated.put(*rec)
	if changed {
		s.unsaved.addRecord(rec.ID())
	}
	return changed, err
}

// sameWrite reports whether two records of a key are the same write. A deletion differs from an empty value.
func (r *Record) sameWrite(other *Record) bool {
	if r.Time != other.Time || r.Node != other.Node {
		return false
	}
	return (r.Value == nil) == (other.Value == nil) && bytes.Equal(r.Value, other.Value)
}

func (r *Record) head() recordHead {
	return recordHead{Class: r.Class, Key: r.Key, Rank: r.rank, Time: r.Time, Node: r.Node}
}
