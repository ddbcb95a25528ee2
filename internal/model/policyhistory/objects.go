package policyhistory

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// FirstObjectChange separates two ranges of change numbers. The generations of a daemon are numbered below it. Changes of
// Kubernetes objects are numbered by their Unix time, which is above it.
const FirstObjectChange = 1_000_000_000

// maxNamed limits the objects in the message of a change.
const maxNamed = 3

// OfObjects returns the changes of Kubernetes objects in a namespace, or in all if that is empty.
func OfObjects(h api.ObjectHistory, namespace string) Log {
	m := &Memory{texts: map[Hash]string{}}
	for _, c := range h.Changes {
		g := Generation{Number: c.Number, Time: c.Time, Cause: state.SourceKubernetes, Who: cmp.Or(c.Who, "the Kubernetes API")}
		for _, e := range c.Policies {
			if namespace == "" || e.Namespace == namespace {
				g.Changes = append(g.Changes, m.policyChange(e))
			}
		}
		for _, e := range c.Modes {
			if namespace == "" || e.Namespace == namespace {
				g.Modes = append(g.Modes, ModeChange{Service: e.Namespace + "/" + e.Service, Before: LabelMode(e.Before), After: LabelMode(e.Mode)})
			}
		}
		if len(g.Changes)+len(g.Modes) > 0 {
			g.Message = changedNames(&g)
			if c.Late {
				g.Message += " (found then; made earlier)"
			}
			m.List = append(m.List, g)
		}
	}
	return Log{m, h.Since}
}

// WithRecorded sets Earlier from the recorded changes, which are given oldest first.
func WithRecorded(h api.ObjectHistory, recorded []api.RecordedChange) api.ObjectHistory {
	for _, r := range slices.Backward(withoutRediscovered(recorded)) {
		if r.Number > h.Since { // it is among the current changes, or was made after those were read
			continue
		}
		if n := len(h.Earlier); n == 0 || h.Earlier[n-1].Number != r.Number {
			h.Earlier = append(h.Earlier, api.ObjectChange{Number: r.Number, Late: r.Late})
		}

		c := &h.Earlier[len(h.Earlier)-1]
		c.Time, c.Who = r.Time, cmp.Or(r.Who, c.Who)
		edits := ObjectChangeOf(r)
		c.Policies, c.Modes = append(c.Policies, edits.Policies...), append(c.Modes, edits.Modes...)
	}
	return h
}

// withoutRediscovered returns the changes of objects, without the late edits that were already recorded. A daemon that is
// killed before it has stored its copy of the objects finds the last edits again at its next start.
func withoutRediscovered(recorded []api.RecordedChange) (out []api.RecordedChange) {
	type version struct {
		object api.RecordedEdit
		text   string
	}
	latest, versions := map[api.RecordedEdit]api.RecordedEdit{}, map[version]bool{}
	for _, r := range recorded {
		if r.Cause != state.SourceKubernetes {
			continue
		}
		count := len(r.Edits)
		r.Edits = slices.DeleteFunc(slices.Clone(r.Edits), func(e api.RecordedEdit) bool {
			object := api.RecordedEdit{Kind: e.Kind, Namespace: e.Namespace, Name: e.Name, Shadow: e.Shadow}
			previous := latest[object]
			known := versions[version{object, e.Before}] // if the earlier text is unknown, the row of its edit was lost
			latest[object] = e
			versions[version{object, e.Before}], versions[version{object, e.After}] = true, true
			if previous.Partial || e.Partial { // their texts cannot be compared
				return r.Late && previous.What == "removed" && e.What == "removed"
			}
			return r.Late && known && previous.After == e.After
		})
		if len(r.Edits) > 0 || count == 0 {
			out = append(out, r)
		}
	}
	return out
}

// WithPeerChanges continues Earlier with the changes that other nodes saw before this node's first change. They are given
// newest first.
func WithPeerChanges(h api.ObjectHistory, fromPeers []api.ObjectChange) api.ObjectHistory {
	own, first := h.Earlier, h.Since+1

	// A new node records the objects that it finds at its start as late creations, in several steps if their lists arrive
	// one by one. The changes that other nodes saw replace those entries.
	isFirstSight := func(c api.ObjectChange) bool {
		return c.Late && !slices.ContainsFunc(c.Policies, func(e api.PolicyEdit) bool { return e.Before != "" })
	}
	var firstSight time.Time
	for len(own) > 0 && isFirstSight(own[len(own)-1]) {
		firstSight, own = own[len(own)-1].Time, own[:len(own)-1]
	}
	if n := len(own); n > 0 {
		first = own[n-1].Number
	}

	// A new node takes its first number from the clock, but changes in quick succession get numbers ahead of the clock. A change
	// with a higher number can therefore be older than this node. Clocks differ too, so its edits must also be new to this node.
	seen := slices.Concat(h.Changes, own)
	fromPeers = slices.DeleteFunc(slices.Clone(fromPeers), func(c api.ObjectChange) bool {
		if c.Number < first {
			return false
		}
		repeats := func(o api.ObjectChange) bool {
			sameEdits := slices.Equal(o.Policies, c.Policies) && slices.Equal(o.Modes, c.Modes)
			return sameEdits && o.Time.Sub(c.Time).Abs() < maxSkew
		}
		return !c.Time.Before(firstSight) || slices.ContainsFunc(seen, repeats)
	})
	if len(fromPeers) > 0 {
		h.Earlier = slices.Concat(own, fromPeers)
	}
	return h
}

// OmittedText stands for an earlier version of a policy that a record lacks. An empty text would mean that it was created.
const OmittedText = "# too long to be recorded\n"

// ObjectChangeOf converts a recorded change of Kubernetes objects.
func ObjectChangeOf(r api.RecordedChange) api.ObjectChange {
	c := api.ObjectChange{Number: r.Number, Time: r.Time, Who: r.Who, Late: r.Late}
	for _, e := range r.Edits {
		if e.Partial && e.What != "created" {
			e.Before = OmittedText
		}
		switch {
		case e.Kind == api.EditModeLabel:
			c.Modes = append(c.Modes, api.ModeEdit{ModeLabel: api.ModeLabel{Namespace: e.Namespace, Service: e.Name, Mode: e.After}, Before: e.Before})
		case e.What != "" && e.What != "expired":
			name := api.PolicyName{Kind: e.Kind, Namespace: e.Namespace, Name: e.Name}
			c.Policies = appendEdit(c.Policies, api.PolicyEdit{PolicyName: name, Before: e.Before, Removed: e.What == "removed"})
		}
	}
	return c
}

// appendEdit keeps one edit for each object. A policy that becomes a shadow, or is promoted, is recorded as a removal next
// to a creation.
func appendEdit(list []api.PolicyEdit, e api.PolicyEdit) []api.PolicyEdit {
	if len(list) == 0 || list[len(list)-1].PolicyName != e.PolicyName {
		return append(list, e)
	}
	last := &list[len(list)-1]
	last.Before = cmp.Or(last.Before, e.Before)
	last.Removed = last.Removed && e.Removed
	return list
}

// changedNames lists the first few policies and modes that a generation changed.
func changedNames(g *Generation) string {
	var names []string
	for _, x := range row(g).Changes {
		names = append(names, x.Name)
	}
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "…")
	}
	return strings.Join(names, ", ")
}

func (m *Memory) policyChange(e api.PolicyEdit) PolicyChange {
	c := PolicyChange{Slot: state.PolicyRef{Key: policy.Key(e.PolicyName)}.StoreKey()}
	if e.Before != "" {
		c.Before = &PolicyState{Text: HashOf(e.Before), From: state.SourceKubernetes}
		m.texts[c.Before.Text] = e.Before
	}
	if !e.Removed {
		c.After = &PolicyState{From: state.SourceKubernetes}
	}
	return c
}

// LabelMode returns the mode of a label or annotation, or nil if it names none.
func LabelMode(word string) *policy.Mode {
	if mode, err := policy.ParseMode(word); err == nil {
		return &mode
	}
	return nil
}

// Request returns the request that gives Kubernetes objects their earlier state.
func (l Log) Request(past *Past) (api.ApplyRequest, error) {
	r := api.ApplyRequest{Kubernetes: true}
	texts, err := l.textsOf(past)
	for _, ref := range slices.SortedFunc(maps.Keys(past.policies), state.ComparePolicyRefs) {
		if version := past.policies[ref]; version == nil {
			r.Names = append(r.Names, api.PolicyName(ref.Key))
		} else {
			r.Files = append(r.Files, api.File{Name: ref.String(), Data: texts[version.Text]})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(past.Modes)) {
		namespace, service, _ := strings.Cut(key, "/")
		label := api.ModeLabel{Namespace: namespace, Service: service}
		if mode := past.Modes[key]; mode != nil {
			label.Mode = mode.String()
		}
		r.ModeLabels = append(r.ModeLabels, label)
	}
	return r, err
}

// GenerationIsLatest reports whether a rollback without a number should revert a generation of the daemon instead of a
// change of Kubernetes objects. own lists the daemon's generations, newest first. A pending generation always wins. If no
// change of objects is recorded, the generation must not be older than the object history, because objects may have changed
// before the object history began.
func GenerationIsLatest(own []api.Generation, objects Log) bool {
	last, _ := objects.List(1) // cannot fail: the object history is in memory
	switch {
	case len(own) == 0:
		return false
	case own[0].State == StatePending:
		return true
	case len(last) > 0:
		return own[0].Time.After(last[0].Time)
	}
	return uint64(own[0].Time.Unix()) >= objects.Since
}
