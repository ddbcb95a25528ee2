package desired

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// In a cluster, the emergency switch is one replicated key. It covers the mode records that are older than it, and
// ends when it is lifted or a later record sets the mode of all services.
//
// Earlier releases ignore that key, so each covered record is also replaced by a mask: a Mode document that they read
// as "no exception" or, for all services, as learn, with the covered value in a comment. A mask is one tick later than
// the record that it replaces, so it cannot overwrite a write that this node has not received.

// ClassSwitch is the class of the replicated key of the emergency switch.
const ClassSwitch = "emergency"

// SwitchID is the replicated key of the emergency switch.
var SwitchID = gossip.ID{Class: ClassSwitch, Key: "switch"}

// switchValue is the value of [SwitchID]. The zero value is off; a deletion would be forgotten after some time.
type switchValue struct {
	Since time.Time `json:"since,omitzero"`
	Who   string    `json:"who,omitempty"`
}

func encodeSwitch(s *state.Switch) []byte {
	var v switchValue
	if s != nil {
		v = switchValue{s.Since, s.Who}
	}
	raw, _ := json.Marshal(v) // a time and a string
	return raw
}

func decodeSwitch(rec gossip.Record) (v switchValue, on bool) {
	err := json.Unmarshal(rec.Value, &v)
	return v, err == nil && !v.Since.IsZero()
}

// TurnsSwitchOn reports whether a record turns the emergency switch on.
func TurnsSwitchOn(rec gossip.Record) bool {
	if rec.ID() != SwitchID {
		return false
	}
	_, on := decodeSwitch(rec)
	return on
}

// decidesSwitch reports whether a record can turn the emergency switch on or off.
func decidesSwitch(rec gossip.Record) bool {
	return rec.ID() == SwitchID || rec.ID() == modeID(state.All)
}

const (
	maskPrefix   = "# covered by the emergency switch "
	liftedPrefix = "# restored after the emergency switch\n"

	// automaticPrefix precedes a Mode document with the mode enforce.
	automaticPrefix = "# set by an automatic response\n"
)

// modeRecord is a replicated mode that needs no signature.
type modeRecord struct {
	mode   *policy.Mode     // nil: none is set
	masked gossip.Timestamp // of the switch that covers it; 0: it is not a mask

	// automatic means that a response of an earlier release set it. The switch covers it even if it is later, because its
	// node cannot have known of the switch.
	automatic bool
}

// decodeMode returns false for a signed document or an invalid value.
func decodeMode(value []byte) (r modeRecord, ok bool) {
	word := string(value)
	r.automatic = strings.HasPrefix(word, automaticPrefix)
	if r.automatic {
		word = policy.Enforce.String()
	}
	if rest, mask := strings.CutPrefix(word, maskPrefix); mask {
		if _, err := fmt.Sscanf(rest, "%d: %s", &r.masked, &word); err != nil {
			return r, false
		}
	}
	if value == nil || word == sign.DefaultMode || strings.HasPrefix(word, liftedPrefix) {
		return r, true
	}
	mode, err := policy.ParseMode(word)
	r.mode = &mode
	return r, err == nil
}

// encode returns the value of the record for a key.
func (r modeRecord) encode(key string) []byte {
	word := sign.DefaultMode
	if r.mode != nil {
		word = r.mode.String()
	}
	order := sign.Order{Kind: sign.KindMode, Mode: sign.DefaultMode}
	order.Namespace, order.Name, _ = strings.Cut(key, "/")
	if key == AllServices {
		order.Namespace = ""
		order.Name = key
	}
	switch {
	case r.masked == 0 && r.mode != nil:
		return []byte(word)
	case r.masked == 0: // not a deletion, which would expire immediately because of its old timestamp
		return append([]byte(liftedPrefix), order.Text()...)
	case key == AllServices:
		order.Mode = policy.Learn.String()
	}
	return append(fmt.Appendf(nil, "%s%d: %s\n", maskPrefix, uint64(r.masked), word), order.Text()...)
}

// replicated reads the replicated keys as they will be after drafts are published.
type replicated struct {
	keys   *gossip.State
	drafts []gossip.Record
}

func (r replicated) get(id gossip.ID) (gossip.Record, bool) {
	if i := slices.IndexFunc(r.drafts, func(d gossip.Record) bool { return d.ID() == id }); i >= 0 {
		return r.drafts[i], true
	}
	if r.keys == nil {
		return gossip.Record{}, false
	}
	return r.keys.Look(id.Class, id.Key)
}

func modeID(s identity.Service) gossip.ID { return gossip.ID{Class: ClassMode, Key: state.KeyName(s)} }

// replacement returns the mode for all services that was set after the switch and thereby ends it.
func (r replicated) replacement(sw gossip.Record) (gossip.Record, bool) {
	all, _ := r.get(modeID(state.All))
	if m, _ := decodeMode(all.Value); all.Time <= sw.Time || m.masked != 0 {
		return all, false
	}
	mode, err := modeOfRecord(all)
	return all, err == nil && (mode == nil || *mode != policy.Learn)
}

// overlay returns m with the switch as the records have it. It returns false if there is no record of a switch.
func (r replicated) overlay(m *Modes) (*Modes, bool) {
	sw, known := r.get(SwitchID)
	if !known {
		return m, false
	}
	v, on := decodeSwitch(sw)
	if _, replaced := r.replacement(sw); replaced || !on {
		return m.Lifted(), true
	}
	overrides := func(s identity.Service, mode policy.Mode) bool {
		rec, _ := r.get(modeID(s))
		decoded, _ := decodeMode(rec.Value)
		if rec.Time <= sw.Time || decoded.masked != 0 || decoded.automatic {
			return false
		}
		recorded, err := modeOfRecord(rec)
		return err == nil && state.EqualModes(recorded, &mode) // otherwise the later record is not applied yet
	}
	return m.SwitchedOn(v.Since, v.Who, overrides), true
}

// overlayUnlifted is like overlay, but leaves the switch on. Its end must wait for the records that arrived with it, which
// may repair the policies.
func (r replicated) overlayUnlifted(m *Modes) (*Modes, bool) {
	next, known := r.overlay(m)
	if m.Switch != nil && next.Switch == nil {
		return m, known
	}
	return next, known
}

// Masks returns the records that make earlier releases agree with the switch, given that drafts will be published.
// Every node computes the same ones.
func Masks(keys *gossip.State, drafts []gossip.Record) (out []gossip.Record) {
	r := replicated{keys, drafts}
	sw, known := r.get(SwitchID)
	if !known {
		return nil
	}
	_, on := decodeSwitch(sw)
	if all, replaced := r.replacement(sw); on && replaced {
		// Turn the switch off explicitly. The record that ended it may be a deletion, and deletions expire.
		on = false
		sw.Time++
		sw.Node = all.Node
		sw.Value = encodeSwitch(nil)
		out = append(out, sw)
	}
	// The mode of all services needs a mask even if it has no record, so it is handled separately.
	list := slices.DeleteFunc(keys.List(ClassMode), func(rec gossip.Record) bool { return rec.Key == AllServices })
	all, known := r.get(modeID(state.All))
	if !known {
		all = gossip.Record{Class: ClassMode, Key: AllServices, Node: sw.Node}
	}
	for _, rec := range append(list, all) {
		if draft, known := r.get(rec.ID()); known {
			rec = draft
		}
		m, unsigned := decodeMode(rec.Value)
		switch {
		case !unsigned:
			continue
		case on && needsMask(rec, m, sw.Time):
			m.masked = sw.Time
		case !on && m.masked != 0 && m.masked <= sw.Time: // a later mask belongs to a switch that has not arrived yet
			m.masked = 0
		default:
			continue
		}
		rec.Time++
		rec.Value = m.encode(rec.Key)
		out = append(out, rec)
	}
	return out
}

// needsMask reports whether a record with the value m must be replaced by a mask for a switch that is on.
func needsMask(rec gossip.Record, m modeRecord, switchTime gossip.Timestamp) bool {
	if m.masked != 0 {
		// A mask for an older switch is rewritten. Otherwise nodes could hold different masks with the same timestamp,
		// and would never converge.
		return m.masked < switchTime
	}
	covered := rec.Time <= switchTime || m.automatic
	return covered && (m.mode != nil || rec.Key == AllServices)
}

// notBefore returns the timestamp that a write must exceed, because the switch and the modes are compared by time.
func notBefore(keys *gossip.State, id gossip.ID) (t gossip.Timestamp) {
	var others []gossip.Record
	switch id.Class {
	case ClassSwitch:
		all, _ := keys.Look(ClassMode, AllServices)
		others = append(keys.List(ClassMode), all)
	case ClassMode:
		others = keys.List(ClassSwitch)
	}
	for _, rec := range others {
		t = max(t, rec.Time)
	}
	return t
}

// modeWrites lists the replicated keys that change from one set of modes to another. Lifting the switch writes no mode,
// so it cannot undo a change that this node has missed.
func (r replicated) modeWrites(before, after *Modes) (out []write) {
	if before == after {
		return nil
	}
	switched := !after.Switch.Same(before.Switch)
	if switched {
		out = append(out, write{SwitchID, encodeSwitch(after.Switch)})
	}
	sw, _ := r.get(SwitchID)
	for _, s := range state.Keys(before, after) {
		m := modeRecord{mode: after.Underlying(s)}
		// A mode overrides the switch if it was set while that switch was on.
		overridesAfter := after.Switch != nil && after.OwnOf(s) != nil
		overridesBefore := !switched && before.Switch != nil && before.OwnOf(s) != nil
		if overridesAfter == overridesBefore && state.EqualModes(before.Underlying(s), m.mode) {
			continue
		}
		covered := after.Switch != nil && !overridesAfter
		if covered && (m.mode != nil || s == state.All) {
			m.masked = sw.Time
		}
		w := write{ID: modeID(s)}
		if m != (modeRecord{}) { // otherwise the write is a deletion
			w.Value = m.encode(w.ID.Key)
		}
		out = append(out, w)
	}
	return out
}

// Reflects reports whether a record has the mode that the current state has for its key, covered or not.
func (st *State) Reflects(rec gossip.Record) bool {
	if rec.Class != ClassMode {
		return false
	}
	s, err := state.ParseKey(rec.Key)
	if err != nil {
		return false
	}
	mode, err := modeOfRecord(rec)
	return err == nil && state.EqualModes(st.current.Load().Modes.Underlying(s), mode)
}

// SeedModes returns records for the modes and the switch from before the node joined, where the cluster has none. They
// get the early timestamp first, so that they replace no mode that was set in the cluster. The switch is later than
// the modes that any node brings, except those that override it.
func (st *State) SeedModes(keys *gossip.State, first gossip.Timestamp) (out []gossip.Record) {
	m := st.current.Load().Modes
	add := func(id gossip.ID, t gossip.Timestamp, value []byte) {
		if _, known := keys.Look(id.Class, id.Key); !known {
			out = append(out, gossip.Record{Class: id.Class, Key: id.Key, Node: st.cfg.Node, Time: t, Value: value})
		}
	}
	later := first
	if m.Switch != nil {
		later = lastBrought + 1
		add(SwitchID, lastBrought, encodeSwitch(m.Switch))
	}
	for _, s := range state.Keys(m) {
		switch mode := m.Underlying(s); {
		case mode == nil: // there is nothing to seed
		case state.IsMembership(s) && st.Signing.Verifies(): // a membership has no signature
		case m.OwnOf(s) != nil:
			add(modeID(s), later, []byte(mode.String()))
		default:
			add(modeID(s), first, []byte(mode.String()))
		}
	}
	return out
}
