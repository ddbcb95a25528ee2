package desired

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// ClassLineage is the class of the replicated keys that record which earlier versions a write includes. A policy, a shadow,
// a mode and the emergency switch are one replicated value each, and the later write wins; the lineage tells the other
// writer whether the winner had seen its change. Each writer has its own key for each value, and deletes it once its write
// is settled (concurrent.go). Earlier releases replicate these keys and ignore them.
const ClassLineage = "lineage"

// maxRecent limits the versions in a lineage, and so the edits on either side of a partition that can still be merged.
const maxRecent = 32

// maxMasks limits how often a mode can be masked or restored, one tick later each time, and still match its lineage.
const maxMasks = 256

// version is one write of a value.
type version struct {
	Time gossip.Timestamp `json:"time,omitempty"` // 0 if unknown, or if the value was never written
	Text store.Hash       `json:"text"`
}

func (v version) is(o version) bool {
	return v.Text == o.Text && (v.Time == o.Time || v.Time == 0 || o.Time == 0)
}

// lineage describes a write and the writes that it includes.
type lineage struct {
	Recent  []version                   `json:"recent"`  // newest first, starting with the write itself
	Writers map[string]gossip.Timestamp `json:"writers"` // the latest included write of each node
	Since   gossip.Timestamp            `json:"since"`   // whether it includes earlier writes is unknown
}

// lineageKey returns the key of a node's lineage of a value. The node's name is hashed, so that the key is not too long.
func lineageKey(node string, id gossip.ID) string {
	sum := store.HashOf(node)
	return fmt.Sprintf("%x %s %s", sum[:8], id.Class, id.Key)
}

// subjectOf returns the value that a record has or, for a lineage, describes.
func subjectOf(rec gossip.Record) gossip.ID {
	if parts := strings.SplitN(rec.Key, " ", 3); rec.Class == ClassLineage && len(parts) == 3 {
		return gossip.ID{Class: parts[1], Key: parts[2]}
	}
	return rec.ID()
}

// lineageBy returns the lineage of a node's unsettled write of a value.
func lineageBy(keys *gossip.State, node string, id gossip.ID) (l lineage, known bool) {
	rec, known := keys.Get(ClassLineage, lineageKey(node, id))
	return l, known && json.Unmarshal(rec.Value, &l) == nil && len(l.Recent) > 0
}

// lineageOf returns the lineage of a record. If that has not arrived, or the writer has an earlier release, it returns
// the record's own version and false.
func lineageOf(keys *gossip.State, rec gossip.Record) (lineage, bool) {
	v := versionOf(rec)
	if l, known := lineageBy(keys, rec.Node, rec.ID()); known {
		written := l.Recent[0]
		masked := rec.Class == ClassMode && written.Text == v.Text && written.Time < v.Time && v.Time-written.Time <= maxMasks
		if written.Time == v.Time || masked {
			return l, true
		}
	}
	return lineage{Recent: []version{v}, Writers: map[string]gossip.Timestamp{rec.Node: rec.Time}, Since: rec.Time}, false
}

func versionOf(rec gossip.Record) version {
	var text string
	switch rec.Class {
	case ClassPolicy:
		text, _ = policyOfRecord(rec)
	case ClassMode:
		mode, _ := modeOfRecord(rec) // an invalid record is reported where it is applied
		text = modeText(mode)
	case ClassSwitch:
		_, on := decodeSwitch(rec)
		text = switchText(on)
	}
	return version{rec.Time, store.HashOf(text)}
}

// lacks reports whether a write of a node is known not to be included.
func (l lineage) lacks(node string, t gossip.Timestamp) bool {
	return l.Since <= t && l.Writers[node] < t
}

// until returns the lineage of the newest version that has a text.
func (l lineage) until(text store.Hash) (lineage, bool) {
	i := slices.IndexFunc(l.Recent, func(v version) bool { return v.Text == text })
	if i <= 0 {
		return l, i == 0
	}
	out := lineage{Recent: l.Recent[i:], Writers: map[string]gossip.Timestamp{}, Since: l.Since}
	for node, t := range l.Writers {
		out.Writers[node] = min(t, out.Recent[0].Time)
	}
	return out, true
}

// descend returns the lineage of a record that includes its parents.
func descend(rec gossip.Record, parents ...lineage) lineage {
	out := lineage{Writers: map[string]gossip.Timestamp{}, Since: rec.Time}
	for _, parent := range parents {
		out.Recent = append(out.Recent, parent.Recent...)
		out.Since = min(out.Since, parent.Since)
		for node, t := range parent.Writers {
			out.Writers[node] = max(out.Writers[node], t)
		}
	}
	out.Writers[rec.Node] = rec.Time

	slices.SortStableFunc(out.Recent, func(a, b version) int { return cmp.Compare(b.Time, a.Time) })
	out.Recent = slices.Insert(slices.Compact(out.Recent), 0, versionOf(rec))
	out.Recent = out.Recent[:min(len(out.Recent), maxRecent)]
	return out
}

// draftLineages returns the lineage records for the drafted writes of a plan.
func (p *Plan) draftLineages(keys *gossip.State, drafts []gossip.Record) (out []gossip.Record) {
	for _, rec := range drafts {
		replaced, tracked := p.replacedBy(rec)
		if !tracked {
			continue
		}
		parents := p.merges[rec.ID()]
		if parents == nil {
			parents = []lineage{parentOf(keys, rec, store.HashOf(replaced))}
		}

		value, _ := json.Marshal(descend(rec, parents...)) // numbers and strings always encode

		// A change, such as the emergency switch, must not fail for lack of its lineage.
		if draft, err := keys.Draft(ClassLineage, lineageKey(rec.Node, rec.ID()), value); err == nil {
			out = append(out, draft)
		}
	}
	return out
}

// replacedBy returns the text that a draft replaces on this node. Masks and memberships only follow from other writes, so
// they are not tracked.
func (p *Plan) replacedBy(draft gossip.Record) (text string, tracked bool) {
	switch draft.Class {
	case ClassPolicy:
		ref, err := store.ParsePolicyRef(draft.Key)
		return p.Before.ByRef[ref].Text, err == nil
	case ClassMode:
		s, err := state.ParseKey(draft.Key)
		m, _ := decodeMode(draft.Value)
		return modeText(p.ModesBefore.Underlying(s)), err == nil && m.masked == 0 && !state.IsMembership(s)
	}
	return switchText(p.ModesBefore.Switch != nil), draft.Class == ClassSwitch
}

// parentOf returns the lineage of the text that a draft replaces on this node. That is not the text of the current record
// if the record has arrived and is not applied yet.
func parentOf(keys *gossip.State, draft gossip.Record, replaced store.Hash) lineage {
	var current lineage
	if rec, known := keys.Look(draft.Class, draft.Key); known {
		current, _ = lineageOf(keys, rec)
	}
	own, _ := lineageBy(keys, draft.Node, draft.ID())

	parent := lineage{Recent: []version{{Text: replaced}}}
	for _, candidate := range []lineage{own, current} {
		if l, found := candidate.until(replaced); found && l.Recent[0].Time >= parent.Recent[0].Time {
			parent = l
		}
	}
	return parent
}
