package gossip

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// increment is the changes of a State since the previous increment or checkpoint.
type increment struct {
	_       struct{}          `cbor:",toarray"`
	Pins    map[string][]byte // nil: the node is forgotten
	States  []Delta           // their From field is unused
	Records []Record
	Expired []ID
}

// unsaved tracks the parts of a State that changed since the previous increment or checkpoint. Its methods do nothing
// on a nil receiver, so a State that is never stored tracks nothing.
type unsaved struct {
	pins    map[string]bool
	states  map[stateID]map[string]bool // the keys of changed entries
	records map[ID]bool
}

func newUnsaved() *unsaved {
	return &unsaved{pins: map[string]bool{}, states: map[stateID]map[string]bool{}, records: map[ID]bool{}}
}

func (u *unsaved) addPin(node string) {
	if u != nil {
		u.pins[node] = true
	}
}

func (u *unsaved) addRecord(id ID) {
	if u != nil {
		u.records[id] = true
	}
}

// addState records a new head of a node state, and its changed entries.
func (u *unsaved) addState(id stateID, entries []Entry) {
	if u == nil {
		return
	}
	if u.states[id] == nil {
		u.states[id] = map[string]bool{}
	}
	for _, e := range entries {
		u.states[id][e.Key] = true
	}
}

// Checkpoint returns a snapshot, and starts to track the changes that [State.Increment] returns. Call one of the two
// regularly from then on.
func (s *State) Checkpoint() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved = newUnsaved()
	return s.snapshotLocked()
}

// Increment encodes the changes since the previous call or checkpoint, for [Merge]. It returns nil if there are
// none. If an increment is lost, later ones are useless until the next checkpoint.
func (s *State) Increment() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unsaved
	if u == nil {
		return nil, errors.New("gossip: increment without a checkpoint")
	}
	if len(u.pins)+len(u.states)+len(u.records) == 0 {
		return nil, nil
	}
	s.unsaved = newUnsaved()
	out := increment{Pins: map[string][]byte{}}
	for node := range u.pins {
		out.Pins[node] = s.pins[node]
	}
	size := 0
	for id, keys := range u.states {
		d := s.changesOf(id, keys)
		out.States = append(out.States, d)
		size += headSize + sizeOf(d.Entries) + len(d.Entries)*entryOverhead
	}
	for id := range u.records {
		if rec, exists := s.replicated.records[id]; exists {
			out.Records = append(out.Records, rec)
		} else {
			out.Expired = append(out.Expired, id)
		}
	}
	return marshalLarge(&out, size)
}

// changesOf returns the current values of some entries. If the node state was removed, it returns a head without a
// signature, which marks the removal.
func (s *State) changesOf(id stateID, keys map[string]bool) Delta {
	ns := s.states[id]
	if ns == nil {
		return Delta{Head: Head{Owner: id.owner, Kind: id.kind}}
	}
	d := Delta{Head: ns.head}
	for key := range keys {
		value, _ := ns.Get(key)
		d.Entries = append(d.Entries, Entry{Key: key, Value: value})
	}
	return d
}

// Merge applies increments to the checkpoint that precedes them, and returns a snapshot for [State.Restore], which
// verifies the result.
func Merge(checkpoint []byte, increments [][]byte) ([]byte, error) {
	if len(increments) == 0 {
		return checkpoint, nil
	}
	base, err := decodeSnapshot(checkpoint)
	if err != nil {
		return nil, err
	}
	m := merger{
		pins:    map[string][]byte{},
		heads:   map[stateID]Head{},
		entries: map[stateID]map[string][]byte{},
		records: map[ID]Record{},
	}
	first := increment{Pins: base.Pins, Records: base.Records}
	for _, c := range base.NodeStates {
		first.States = append(first.States, Delta{Head: c.Head, Entries: c.Entries})
	}
	m.apply(&first)
	for i, data := range increments {
		var next increment
		if err := storedCodec.Unmarshal(data, &next); err != nil {
			return nil, fmt.Errorf("gossip: stored increment %d: %w: %w", i+1, errMalformed, err)
		}
		m.apply(&next)
	}
	return codec.Marshal(m.snapshot())
}

// merger is a snapshot in a form that increments can be applied to.
type merger struct {
	pins    map[string][]byte
	heads   map[stateID]Head
	entries map[stateID]map[string][]byte
	records map[ID]Record
}

func (m *merger) apply(in *increment) {
	for node, key := range in.Pins {
		setOrDelete(m.pins, node, key)
	}
	for _, d := range in.States {
		id := stateID{d.Head.Owner, d.Head.Kind}
		if d.Head.Sign == nil { // the node state was removed; see changesOf
			delete(m.heads, id)
			delete(m.entries, id)
			continue
		}
		m.heads[id] = d.Head
		if m.entries[id] == nil {
			m.entries[id] = make(map[string][]byte, len(d.Entries))
		}
		for _, e := range d.Entries {
			setOrDelete(m.entries[id], e.Key, e.Value)
		}
	}
	for _, rec := range in.Records {
		m.records[rec.ID()] = rec
	}
	for _, id := range in.Expired {
		delete(m.records, id)
	}
}

func setOrDelete(m map[string][]byte, key string, value []byte) {
	if value == nil {
		delete(m, key)
	} else {
		m[key] = value
	}
}

func (m *merger) snapshot() *snapshot {
	out := &snapshot{Format: snapshotFormat, Pins: m.pins, Records: slices.Collect(maps.Values(m.records))}
	for id, head := range m.heads {
		c := Contents{Head: head, Buckets: uint16(allBuckets)}
		for _, key := range slices.Sorted(maps.Keys(m.entries[id])) {
			c.Entries = append(c.Entries, Entry{Key: key, Value: m.entries[id][key]})
		}
		out.NodeStates = append(out.NodeStates, c)
	}
	return out
}
