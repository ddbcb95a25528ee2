package gossip

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"slices"
)

// Entry returns one value of a node state, and whether it exists. The caller must not modify it.
func (s *State) Entry(owner string, kind Kind, key string) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ns := s.states[stateID{owner, kind}]; ns != nil {
		return ns.Get(key)
	}
	return nil, false
}

// Heads returns the heads of all node states, sorted by owner and kind.
func (s *State) Heads() []Head {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Head, 0, len(s.states))
	for _, ns := range s.states {
		out = append(out, ns.head)
	}
	slices.SortFunc(out, func(a, b Head) int { return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Kind, b.Kind)) })
	return out
}

// Fullness returns the share of their limit that the states of other nodes use. kind is [Endpoints] or [Edges].
func (s *State) Fullness(kind Kind) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return float64(s.stateBytes[kind]) / maxStatesBytes
}

// RegistersHash returns a hash of the replicated keys, in hex. It is equal on nodes that have the same records.
func (s *State) RegistersHash() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	raw := make([]byte, 0, parts*8)
	for _, h := range s.replicated.hashes {
		raw = binary.BigEndian.AppendUint64(raw, h)
	}
	sum := (&Record{Class: "registers", Value: raw}).hash()
	return hex.EncodeToString(sum[:])
}

// Counts returns the live counters of failed messages since this node joined.
func (g *Cluster) Counts() *Counts { return &g.counts }

// EncryptsWith returns the fingerprint of the key that this node encrypts with, or "" without encryption.
func (g *Cluster) EncryptsWith() string {
	if g.ring == nil {
		return ""
	}
	return Fingerprint(g.ring.GetPrimaryKey())
}
