package gossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
)

// Receive processes a message of another node and returns the responses, which must be sent reliably. New data is
// broadcast. An error names the sender, and the rejected data changes nothing. Stale data is not an error, because
// every message arrives several times.
func (s *State) Receive(from string, message []byte) ([][]byte, error) {
	return s.receiveFrom(sender{name: from, readsBundles: true}, message)
}

// sender is the node that a message claims to come from.
type sender struct {
	name         string
	readsBundles bool
}

func (s *State) receiveFrom(from sender, message []byte) ([][]byte, error) {
	if len(message) == 0 {
		return nil, fmt.Errorf("gossip: from node %q: empty message: %w", from.name, errMalformed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	replies, err := s.receive(from, message)
	if err != nil {
		return replies, fmt.Errorf("gossip: from node %q: %w", from.name, err)
	}
	return replies, nil
}

func (s *State) receive(from sender, m []byte) ([][]byte, error) {
	switch m[0] {
	case msgDelta:
		return decodeAndHandle(m, func(d *Delta) ([][]byte, error) { return s.onDelta(d, m) })
	case msgContents:
		return decodeAndHandle(m, s.onContents)
	case msgWrite:
		return decodeAndHandle(m, s.onWrite)
	case msgRecords:
		return decodeAndHandle(m, s.onRecords)
	case msgAnnounce:
		return decodeAndHandle(m, s.onAnnounce)
	case msgHeads:
		return decodeAndHandle(m, func(h *heads) ([][]byte, error) { return s.onHeads(from, h), nil })
	case msgSummary:
		return decodeAndHandle(m, s.onSummary)
	case msgVector:
		return decodeAndHandle(m, s.onVector)
	case msgWant:
		return decodeAndHandle(m, s.onWant)
	case msgBundle:
		return decodeAndHandle(m, func(p *piece) ([][]byte, error) { return s.onBundle(from.name, p) })
	case msgOffer:
		return decodeAndHandle(m, func(h *heads) ([][]byte, error) { return s.onOffer(from.name, h.Keys), nil })
	case msgPull:
		return decodeAndHandle(m, s.onPull)
	case msgPiece:
		return decodeAndHandle(m, func(p *piece) ([][]byte, error) { return s.onPiece(from.name, p) })
	}
	return nil, fmt.Errorf("message of type %d: %w", m[0], errUnknownKind)
}

// decodeAndHandle decodes a message and passes it to its handler.
func decodeAndHandle[T any, P checked[T]](m []byte, handle func(*T) ([][]byte, error)) ([][]byte, error) {
	body, err := decode[T, P](m)
	if err != nil {
		return nil, err
	}
	return handle(body)
}

// pinOf returns the key with which a node must sign its state.
func (s *State) pinOf(node string) (ed25519.PublicKey, error) {
	key, ok := s.pins[node]
	if !ok {
		return nil, fmt.Errorf("state of node %q, which is not a member: %w", node, errNoMember)
	}
	return key, nil
}

var errUnknownKind = errors.New("unknown type of message; the sender may be of a newer version")

var errNoMember = errors.New("not a member")

// onDelta applies a change and forwards the message. It forwards it unmodified, because the owner of the state has
// included earlier changes that other nodes may have missed.
func (s *State) onDelta(d *Delta, raw []byte) ([][]byte, error) {
	apply := func(ns *NodeState, key ed25519.PublicKey) ([]Entry, error) { return ns.apply(d, key) }
	accepted, err := s.update(&d.Head, apply)
	if accepted {
		s.outbox(stateName(&d.Head), slices.Clone(raw), announcementOf(&d.Head))
	}
	if errors.Is(err, ErrGap) { // the delta does not apply, but it announces a version to fetch
		return s.onAnnounce(&heads{NodeStates: []stateHead{headOf(&d.Head)}})
	}
	return nil, err
}

// onContents stores requested buckets. If they do not add up to the signed version, it requests the whole node state.
func (s *State) onContents(c *Contents) ([][]byte, error) {
	replace := func(ns *NodeState, key ed25519.PublicKey) ([]Entry, error) { return ns.replace(c, key) }
	accepted, err := s.update(&c.Head, replace)
	id := stateID{c.Head.Owner, c.Head.Kind}
	if errors.Is(err, ErrGap) {
		wholeState := &want{NodeStates: []wantState{{Owner: id.owner, Kind: id.kind}}}
		return [][]byte{encode(msgWant, wholeState)}, nil
	}
	if _, announced := s.fetching[id]; announced && accepted {
		delete(s.fetching, id)
		s.announceVersion(s.states[id])
	}
	return nil, err
}

// update applies a change to another node's state, and reports whether it was new. Each kind has its own limit, so that
// edges never displace endpoints.
func (s *State) update(h *Head, change func(*NodeState, ed25519.PublicKey) ([]Entry, error)) (bool, error) {
	key, err := s.pinOf(h.Owner)
	if err != nil {
		return false, err
	}
	if h.Owner == s.self {
		return false, s.onOwnState(h)
	}
	id := stateID{h.Owner, h.Kind}
	ns, had := s.states[id]
	if !had {
		ns = newNodeState(h.Owner, h.Kind, 0)
	}
	next := *ns // a change replaces buckets, and does not modify them
	changed, err := change(&next, key)
	if errors.Is(err, ErrStale) {
		return false, nil
	}
	if errors.Is(err, ErrForged) {
		return false, &keyError{owner: h.Owner, error: err}
	}
	if err != nil {
		return false, err
	}
	growth := next.bytes - ns.bytes
	if used := s.stateBytes[h.Kind]; growth > 0 && used+growth > maxStatesBytes {
		return false, fmt.Errorf("%s of node %q: %d MiB of node states: %w", h.Kind, h.Owner, used>>20, errFull)
	}
	if had {
		s.toggleState(ns)
	}
	*ns = next
	s.setState(ns)
	s.unsaved.addState(id, changed)
	s.stateBytes[h.Kind] += growth
	for _, e := range changed {
		s.changes.entry(h.Owner, h.Kind, e.Key)
	}
	return true, nil
}

// onOwnState handles a copy of this node's own state that another node has sent. If that copy is newer, this node was
// restored from an old backup, and it starts a new epoch to supersede the copy.
func (s *State) onOwnState(h *Head) error {
	ns := s.states[stateID{s.self, h.Kind}]
	if !ns.head.Version.Before(h.Version) {
		return nil
	}
	if err := h.verify(s.pins[s.self]); err != nil {
		return err
	}
	s.beginEpoch(ns, max(h.Version.Epoch+1, uint64(s.clock.now().UnixMilli())))
	return nil
}

// onWrite stores records and forwards the new ones.
func (s *State) onWrite(r *records) ([][]byte, error) {
	accepted, err := s.admitAll(r)
	for i := range accepted {
		s.announceRecord(&accepted[i])
	}
	return nil, err
}

// onRecords stores requested or pushed records. Unlike onWrite, it forwards only those that were announced to this node.
func (s *State) onRecords(r *records) ([][]byte, error) {
	accepted, err := s.admitAll(r)
	for i := range accepted {
		if _, announced := s.fetching[accepted[i].ID()]; announced {
			delete(s.fetching, accepted[i].ID())
			s.announceRecord(&accepted[i])
		}
	}
	return nil, err
}

// admitAll stores the records that beat the current ones, and returns them.
func (s *State) admitAll(r *records) ([]Record, error) {
	s.markState()
	defer s.markState()

	var accepted []Record
	var errs []error
	for _, rec := range r.List {
		changed, err := s.admit(&rec)
		if err != nil {
			errs = append(errs, err)
		}
		if changed {
			s.noteReceived(rec.ID())
			accepted = append(accepted, rec)
		}
	}
	return accepted, errors.Join(errs...)
}

// announceVersion broadcasts that a node state has changes to fetch.
func (s *State) announceVersion(ns *NodeState) {
	s.outbox(stateName(&ns.head), announcementOf(&ns.head), nil)
}

// announcementOf returns the announcement of a version of a node state.
func announcementOf(h *Head) []byte {
	return encode(msgAnnounce, &heads{NodeStates: []stateHead{headOf(h)}})
}
