package gossip

import (
	"encoding/binary"
	"slices"
)

// maxFetching limits the pending fetches that this node tracks. It tracks them so that it can announce the data to other
// nodes when it arrives. Data of an untracked fetch is not announced, and spreads by anti-entropy instead.
const maxFetching = 4096

// onAnnounce requests the announced data. When it arrives, this node announces it in turn.
func (s *State) onAnnounce(h *heads) ([][]byte, error) {
	out := s.fetch(*h)
	if len(out) == 0 {
		return out, nil
	}
	if len(s.fetching) > maxFetching {
		clear(s.fetching) // the announced data never arrived
	}
	for _, head := range h.NodeStates {
		s.fetching[stateID{head.Owner, head.Kind}] = struct{}{}
	}
	for _, head := range h.Keys {
		s.fetching[ID{Class: head.Class, Key: head.Key}] = struct{}{}
	}
	return out, nil
}

// onHeads requests the data that this node lacks. It sends none of its own, because the sender requests what it lacks too.
func (s *State) onHeads(from sender, h *heads) [][]byte {
	if !from.readsBundles {
		return s.fetch(*h)
	}
	out := s.fetch(heads{NodeStates: h.NodeStates})
	if i := slices.IndexFunc(h.Keys, s.lacks); i >= 0 {
		s.noteLag(from.name, h.Keys[i])
		out = append(out, s.pullLocked())
	}
	return out
}

// fetch returns a request for the heads that are newer than the local ones.
func (s *State) fetch(h heads) [][]byte {
	var w want
	for _, head := range h.NodeStates {
		ns := s.states[stateID{head.Owner, head.Kind}]
		_, member := s.pins[head.Owner]
		newer := ns == nil || ns.head.Version.Before(head.Version)
		if member && newer {
			w.NodeStates = append(w.NodeStates, s.wanted(head.Owner, head.Kind))
		}
	}
	for _, head := range h.Keys {
		if s.lacks(head) {
			w.Keys = append(w.Keys, ID{Class: head.Class, Key: head.Key})
		}
	}
	if len(w.NodeStates)+len(w.Keys) == 0 {
		return nil
	}
	return [][]byte{encode(msgWant, &w)}
}

// wanted returns a request for the parts of a node state that this node lacks.
func (s *State) wanted(owner string, kind Kind) wantState {
	w := wantState{Owner: owner, Kind: kind}
	if ns := s.states[stateID{owner, kind}]; ns != nil {
		w.Have = ns.head.Version
		w.Hashes = ns.shortHashes()
	}
	return w
}

func (ns *NodeState) shortHashes() []uint64 {
	out := make([]uint64, buckets)
	for i := range ns.hashes {
		out[i] = binary.BigEndian.Uint64(ns.hashes[i][:])
	}
	return out
}
