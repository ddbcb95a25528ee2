package record

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Unpacking a backup sets back the store and the checkpoint, and leaves the later files of the history. That is a change
// like any other, whose previous state only those files know.

// causeRestore is the cause of such a change.
const causeRestore = "restore"

// Restored notes the state that the store had at the start.
func (r *Recorder) Restored(s *desired.Snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stored = transition{Row: api.RecordedChange{Time: r.now()}, After: s}
	if s.Generation > 0 {
		r.origin = origin{}
	}
}

// LatestChanges yields the last changes that were recorded, newest first. Unlike Read, it can be used before Run.
func (r *Recorder) LatestChanges(yield func(api.RecordedChange) bool) {
	if !r.enabled() {
		return
	}
	r.withTurn(func() {
		r.loadStream(changeStream)
		visited := 0
		r.changesBackward(func(c api.RecordedChange) bool {
			visited++
			return yield(c) && visited < maxCauses
		})
	})
}

// lastRow returns the end of the newest file of a stream, or zero.
func (r *Recorder) lastRow(stream int) time.Time {
	files := r.Streams[stream].Files(rowfile.Span{Last: endOfTime})
	if len(files) == 0 {
		return time.Time{}
	}
	return files[len(files)-1].Last
}

// recordRestore reports whether the files have changes after a checkpoint that the store lacks. If so, it records
// their reversal. The caller holds ioLock.
func (r *Recorder) recordRestore(stored transition, checkpoint time.Time) bool {
	var later []api.RecordedChange
	complete := true
	for c := range r.changesBackward {
		complete = len(later) < maxCauses
		if !complete || !c.Time.After(checkpoint) {
			break
		}
		if c.Number < policyhistory.FirstObjectChange { // the Kubernetes API is not part of the backup
			later = append(later, c)
		}
	}
	lacked := func(c api.RecordedChange) bool { return c.Number > stored.After.Generation }
	if stored.After == nil || !slices.ContainsFunc(later, lacked) {
		return false
	}

	slices.Reverse(later)
	stored.After = stored.After.At(r.env.Index.View())
	before, exact := replay(stored.After, later)
	stored.Before = before
	row := stored.describe()
	row.Node, row.Cause, row.Late = r.env.Config.Node, causeRestore, true
	row.Message = fmt.Sprintf("the state of generation %d was restored", stored.After.Generation)
	row.Truncated = row.Truncated || !complete || !exact
	r.described = append(r.described, row)
	return true
}

// replay applies recorded changes to a state, and reports whether they were recorded in full.
func replay(s *desired.Snapshot, changes []api.RecordedChange) (after *desired.Snapshot, exact bool) {
	byRef, modes := maps.Clone(s.Policies.ByRef), s.Modes
	exact = true
	for _, c := range changes {
		exact = exact && !c.Truncated
		for _, e := range c.Edits {
			ref := state.PolicyRef{Key: policy.Key{Kind: e.Kind, Namespace: e.Namespace, Name: e.Name}, Shadow: e.Shadow}
			switch {
			case e.Kind == api.EditSwitch && e.After == "off":
				modes = modes.Lifted()
			case e.Kind == api.EditMode:
				service := identity.Service{Namespace: e.Namespace, Name: e.Name}
				modes = modes.Rewrite(map[identity.Service]*policy.Mode{service: policyhistory.LabelMode(e.After)})
			case e.What == "removed":
				delete(byRef, ref)
			case e.What == "created" || e.What == "changed":
				p, ok := parseEdit(e, e.After)
				exact = exact && ok
				if ok {
					byRef[ref] = state.Policy{Policy: p, From: byRef[ref].From, Applied: c.Time}
				}
			}
		}
	}

	policies, err := state.NewPolicies(byRef, s.Policies.Time)
	if err != nil {
		return s, false
	}
	return s.With(policies, modes), exact
}
