package desired

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// ClassLineage is the class of the replicated keys that record which versions of a policy a write includes. A policy is
// one replicated value, and the later write wins; the lineage tells the other writer whether the winner had seen its
// change. Each writer has its own key for each policy, and deletes it once its write is settled (concurrent.go). Earlier
// releases replicate these keys and ignore them.
const ClassLineage = "lineage"

// maxRecent limits the versions in a lineage, and so the edits on either side of a partition that can still be merged.
const maxRecent = 32

// version is one write of a policy.
type version struct {
	Time gossip.Timestamp `json:"time,omitempty"` // 0 if unknown, or if the policy was never written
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

// lineageKey returns the key of a node's lineage of a policy. The node's name is hashed, so that the key is not too long.
func lineageKey(node, policyKey string) string {
	sum := store.HashOf(node)
	return fmt.Sprintf("%x %s", sum[:8], policyKey)
}

// lineageBy returns the lineage of a node's unsettled write of a policy.
func lineageBy(keys *gossip.State, node, policyKey string) (l lineage, known bool) {
	rec, known := keys.Get(ClassLineage, lineageKey(node, policyKey))
	return l, known && json.Unmarshal(rec.Value, &l) == nil && len(l.Recent) > 0
}

// lineageOf returns the lineage of a record. If that has not arrived, or the writer has an earlier release, it returns
// the record's own version and false.
func lineageOf(keys *gossip.State, rec gossip.Record) (lineage, bool) {
	if l, known := lineageBy(keys, rec.Node, rec.Key); known && l.Recent[0].Time == rec.Time {
		return l, true
	}
	return lineage{Recent: []version{versionOf(rec)}, Writers: map[string]gossip.Timestamp{rec.Node: rec.Time}, Since: rec.Time}, false
}

func versionOf(rec gossip.Record) version {
	text, _ := policyOfRecord(rec)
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

// draftLineages returns the lineage records for the drafted records of a plan. Shadows deny nothing, and have none.
func (p *Plan) draftLineages(keys *gossip.State, drafts []gossip.Record) (out []gossip.Record, err error) {
	for _, rec := range drafts {
		ref, err := store.ParsePolicyRef(rec.Key)
		if rec.Class != ClassPolicy || err != nil || ref.Shadow {
			continue
		}
		parents := p.merges
		if parents == nil {
			parents = []lineage{parentOf(keys, rec, store.HashOf(p.Before.ByRef[ref].Text))}
		}

		value, _ := json.Marshal(descend(rec, parents...)) // numbers and strings always encode
		draft, err := keys.Draft(ClassLineage, lineageKey(rec.Node, rec.Key), value)
		if err != nil {
			return nil, err
		}
		out = append(out, draft)
	}
	return out, nil
}

// parentOf returns the lineage of the text that a draft replaces on this node. That is not the text of the current record
// if the record has arrived and is not applied yet.
func parentOf(keys *gossip.State, draft gossip.Record, replaced store.Hash) lineage {
	var current lineage
	if rec, known := keys.Look(ClassPolicy, draft.Key); known {
		current, _ = lineageOf(keys, rec)
	}
	own, _ := lineageBy(keys, draft.Node, draft.Key)

	parent := lineage{Recent: []version{{Text: replaced}}}
	for _, candidate := range []lineage{own, current} {
		if l, found := candidate.until(replaced); found && l.Recent[0].Time >= parent.Recent[0].Time {
			parent = l
		}
	}
	return parent
}
