package desired

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ApplyRemote applies records that other nodes wrote and reports whether they could be stored. It calls read while no
// local change can overtake the records, and report with the outcome of each. An invalid record blocks only those
// of its change; see [State.withhold].
func (st *State) ApplyRemote(ctx context.Context, read func() []gossip.Record, report func(gossip.Record, error)) bool {
	st.change.Lock()
	defer st.change.Unlock()
	records := read()
	if len(records) == 0 {
		return true
	}
	st.confirmClock(records)

	// The switch does not wait for the store. It is lifted together with other changes, unless those cannot be stored.
	differs := func(rec gossip.Record) bool { return !st.agrees(rec) }
	if slices.ContainsFunc(records, decidesSwitch) && !slices.ContainsFunc(records, differs) {
		st.followSwitch(ctx, st.overlayFor(records))
	}

	if slices.ContainsFunc(records, isNumberRecord) {
		defer st.AnnounceNumber() // this node may have used a higher one
	}
	stored, err := st.applyRecords(ctx, records, report)
	if !stored {
		st.followSwitch(ctx, st.overlayFor(records))
	}
	if err == nil {
		return stored
	}
	for _, rec := range records { // they are invalid together, so apply them one by one
		ok, err := st.applyRecords(ctx, []gossip.Record{rec}, report)
		stored = stored && ok
		if err != nil {
			report(rec, err)
		}
	}
	return stored
}

// overlayFor returns the function that applies the emergency switch to the modes that result from some records. It lifts
// the switch only if the record that does so is among them, and not one that has arrived since.
func (st *State) overlayFor(records []gossip.Record) func(*Modes) (*Modes, bool) {
	r := st.replicated()
	isCurrent := func(rec gossip.Record) bool {
		if !decidesSwitch(rec) {
			return false
		}
		current, _ := r.get(rec.ID())
		return current.Time == rec.Time
	}
	if slices.ContainsFunc(records, isCurrent) {
		return r.overlay
	}
	return r.overlayUnlifted
}

// CauseCluster is the cause of a generation that another node wrote.
const CauseCluster = policyhistory.CauseCluster

// CompareIDs orders replicated keys.
func CompareIDs(a, b gossip.ID) int {
	return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Key, b.Key))
}

// write is one replicated key that a plan changes.
type write struct {
	ID    gossip.ID
	Value []byte // nil: deleted
}

// writes lists the replicated keys that a plan changes: API policies and modes.
func (p *Plan) writes() []write {
	var out []write
	for _, x := range p.Diff {
		w := write{ID: gossip.ID{Class: ClassPolicy, Key: x.StoreKey()}}
		switch {
		case isFromAPI(x.After):
			w.Value = []byte(x.After.Text)
		case isFromAPI(x.Before): // a deletion
		default:
			continue // a file of this node
		}
		out = append(out, w)
	}
	for _, key := range p.Change.Delete {
		id := gossip.ID{Class: ClassPolicy, Key: key}
		if p.isUnreadable(key) && !slices.ContainsFunc(out, func(w write) bool { return w.ID == id }) {
			out = append(out, write{ID: id})
		}
	}
	out = append(out, p.modeWrites...)
	slices.SortFunc(out, func(a, b write) int { return CompareIDs(a.ID, b.ID) })
	return out
}

// Draft returns the records that replicate a local plan, without publishing them.
func (p *Plan) Draft(keys *gossip.State) ([]gossip.Record, error) {
	var out []gossip.Record
	var switchTime gossip.Timestamp // 0 unless the plan writes the switch, which sorts first
	for _, w := range p.sharedWrites() {
		value := w.Value
		if order, signed := p.Orders[w.ID]; signed {
			value = order // replicate the signed document instead
		}
		after := max(switchTime, notBefore(keys, w.ID))
		rec, err := keys.DraftAfter(after, w.ID.Class, w.ID.Key, value)
		if errors.Is(err, gossip.ErrNotAllowed) || errors.Is(err, gossip.ErrOutranked) {
			return nil, Refusal(err)
		}
		if err != nil {
			return nil, api.Errorf(api.BadRequest, "%v; nothing was changed", err)
		}
		p.noteWriter(rec)
		if w.ID == SwitchID {
			switchTime = rec.Time
		}
		out = append(out, rec)
	}
	lineages := p.draftLineages(keys, out)
	if switchTime != 0 {
		out = append(out, Masks(keys, out)...)
	}
	return append(lineages, out...), nil
}

// applyRecords applies records as one change. An error means that they are invalid and nothing was changed. stored is
// false only if a valid change could not be committed. The caller holds the change lock.
func (st *State) applyRecords(ctx context.Context, records []gossip.Record,
	report func(gossip.Record, error)) (stored bool, err error) {
	p := st.newPlan(CauseCluster)
	p.Remote = true
	modes := map[identity.Service]*policy.Mode{}
	var kept []gossip.ID
	unparsable := map[string]gossip.ID{} // by writer
	for _, rec := range records {
		if st.conflicts(p, modes, rec) {
			kept = append(kept, rec.ID())
			report(rec, JoinConflict{ID: rec.ID(), Node: st.cfg.Node})
			continue
		}
		err := p.addRecord(modes, rec)
		report(rec, err)
		if err == nil {
			p.Records = append(p.Records, rec)
		} else if errors.As(err, new(Unparsable)) {
			unparsable[rec.Node] = rec.ID()
		}
	}
	if withheld := st.withhold(p.Records, unparsable, report); len(withheld) > 0 {
		rest := slices.DeleteFunc(slices.Clone(records), func(rec gossip.Record) bool { return withheld[rec.ID()] })
		return st.applyRecords(ctx, rest, report)
	}
	st.updateKept(kept...)

	if len(modes) > 0 {
		p.Modes = p.Modes.Rewrite(modes)
	}
	p.Modes, _ = st.overlayFor(records)(p.Modes)
	if len(p.Modes.Own) > state.MaxModes {
		return true, fmt.Errorf("%d services with a mode of their own, limit %d", len(p.Modes.Own), state.MaxModes)
	}
	if err := p.finish(); err != nil {
		return true, err
	}
	p.modeWrites = st.replicated().modeWrites(p.ModesBefore, p.Modes)
	p.stamp()
	if p.Change.Generation != nil {
		p.Change.Said = p.Records // after a crash, an older gossip state would revert a part of the change
	}
	_, err = st.commitAndApply(ctx, p)
	st.health.WarnIf("cluster follow", err != nil, "a change from another node is not active: %v", err)
	return err == nil, nil
}

// addRecord adds a policy to the plan, or a mode to modes. It ignores the switch and the classes of later versions.
func (p *Plan) addRecord(modes map[identity.Service]*policy.Mode, rec gossip.Record) error {
	switch rec.Class {
	case ClassPolicy:
		return p.applyPolicyRecord(rec)
	case ClassMode:
		return addModeRecord(modes, rec)
	}
	return nil
}

// applyPolicyRecord adds a policy that another node wrote or removed to the plan.
func (p *Plan) applyPolicyRecord(rec gossip.Record) error {
	ref, err := store.ParsePolicyRef(rec.Key)
	if err != nil {
		return err
	}
	text, written := policyOfRecord(rec)
	old, exists := p.Wanted[ref]
	switch {
	case exists && old.From != store.SourceAPI && written:
		return fmt.Errorf("%s is managed by %s on this node, which takes precedence; remove it there", ref, old.From)
	case exists && old.From != store.SourceAPI:
		return nil // the removal does not concern the policy of another source
	case !written && !exists && p.isUnreadable(rec.Key):
		p.Change.Delete = append(p.Change.Delete, rec.Key)
		return nil
	case !written:
		delete(p.Wanted, ref)
		return nil
	case exists && state.SameText(old.Text, text):
		return nil
	}
	parsed, err := state.ParseStored(ref, fmt.Sprintf("%s from %s", ref.StoreKey(), rec.Node), text)
	if err != nil {
		return Unparsable{fmt.Errorf("%w; the previous version stays active", err)}
	}
	p.Wanted[ref] = Policy{Policy: parsed, From: store.SourceAPI, Applied: p.At}
	return nil
}

// addModeRecord adds the mode of a record to modes, unless it is invalid.
func addModeRecord(modes map[identity.Service]*policy.Mode, rec gossip.Record) error {
	s, err := state.ParseKey(rec.Key)
	if err != nil {
		return err
	}
	mode, err := modeOfRecord(rec)
	if err == nil {
		modes[s] = mode
	}
	return err
}

// stamp records which nodes wrote the change, and when.
func (p *Plan) stamp() {
	writers := map[string]bool{}
	changed := map[gossip.ID]bool{}
	for _, w := range p.writes() {
		changed[w.ID] = true
	}
	for _, rec := range p.Records {
		if !changed[rec.ID()] {
			continue
		}
		writers[rec.Node] = true
		p.noteWriter(rec)
	}
	p.who = strings.Join(slices.Sorted(maps.Keys(writers)), ", ")
	if len(p.who) > change.MaxMessage {
		p.who = p.who[:change.MaxMessage]
	}
}

// noteWriter copies the time and the node of a record to the policy that the plan stores for it, if there is one.
func (p *Plan) noteWriter(rec gossip.Record) {
	stored, ok := p.Change.Put[rec.Key]
	if !ok || rec.Class != ClassPolicy {
		return
	}
	stored.Time = uint64(rec.Time)
	stored.Node = rec.Node
	p.Change.Put[rec.Key] = stored
}

// Written returns the node and timestamp of a replicated change. The node is empty for a local change.
func (p *Plan) Written() (node string, at gossip.Timestamp) {
	for _, rec := range p.Records {
		if rec.Class == ClassSwitch { // the mode records that it rewrites keep their time
			return rec.Node, rec.Time
		}
		undated := rec.Time < 2*lastBrought // brought by a joining node, or a mask for a default mode that was never set
		relevant := rec.Class == ClassPolicy || rec.Class == ClassMode
		earliest := node == "" || rec.Time < at
		if relevant && !undated && earliest {
			node, at = rec.Node, rec.Time
		}
	}
	return node, at
}
