package record

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxCauses is the number of recent changes among which the cause of a verdict is sought.
const maxCauses = 256

// inquiry is the search for the cause of one row.
type inquiry struct {
	causeQuery // its mode follows the search back in time
	row        *entry
	time       time.Time
	found      cause
}

// findCauses gives each new row the latest change before which its call had another verdict. It reverts the recorded
// edits one change after another, so it keeps no old policies in memory and works across restarts.
// The caller holds ioLock.
func (r *Recorder) findCauses(rows map[uint64]*entry) {
	var all []*inquiry
	r.mu.Lock()
	for _, e := range rows {
		if e.causeQuery != nil {
			all = append(all, &inquiry{causeQuery: *e.causeQuery, row: e, time: e.Time})
		}
	}
	r.mu.Unlock()
	if len(all) == 0 {
		return
	}

	current := r.desired.Snapshot()
	r.describeChanges()
	s := search{view: current.View, set: current.Policies.Full, pending: slices.Clone(all)}
	visited := 0
	for c := range r.changesBackward {
		s.revert(c)
		visited++
		if len(s.pending) == 0 || visited == maxCauses {
			break
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range all {
		q.row.setCause(q.found)
	}
}

// changesBackward yields the changes, newest first, up to the first that cannot be read.
func (r *Recorder) changesBackward(yield func(api.RecordedChange) bool) {
	for _, c := range slices.Backward(r.described) {
		if !yield(c) {
			return
		}
	}

	var reader rowfile.Reader
	defer reader.Close()
	for _, f := range slices.Backward(r.Streams[changeStream].Files(rowfile.Span{Last: endOfTime})) {
		for _, b := range slices.Backward(reader.Open(f)) {
			text, err := reader.Read(b)
			if err != nil {
				return
			}
			for _, line := range slices.Backward(slices.Collect(bytes.Lines(text))) {
				var c api.RecordedChange
				if err := json.Unmarshal(line, &c); err != nil {
					return
				}
				if !yield(c) {
					return
				}
			}
		}
	}
}

// search walks back through the changes.
type search struct {
	view    *identity.View
	set     *policy.Set // with expired rules
	pending []*inquiry
}

// revert goes back to the state before a change, and ends the inquiries that the change answers.
func (s *search) revert(c api.RecordedChange) {
	// The time of a change is rounded down to a millisecond, and an expiry is recorded at the rule's deadline. The states
	// are therefore taken a millisecond before and after the recorded time.
	after := s.set.At(c.Time.Add(time.Millisecond))
	s.revertPolicies(c.Edits)
	before := s.set.At(c.Time.Add(-time.Millisecond))
	modes := map[identity.Service]policy.Mode{}
	for _, m := range c.Modes {
		modes[identity.Service{Namespace: m.Namespace, Name: m.Name}], _ = policy.ParseMode(m.Before)
	}

	s.pending = slices.DeleteFunc(s.pending, func(q *inquiry) bool {
		if c.Time.After(q.time) {
			return false
		}
		caused := false
		modeBefore, modeChanged := modes[q.workload.Service]
		switch {
		case q.quarantined:
			caused = slices.ContainsFunc(c.Edits, func(e api.RecordedEdit) bool {
				named := e.Name == q.workload.Name || e.Name == q.workload.Service.Name
				return e.Kind == api.EditQuarantine && e.Namespace == q.workload.Namespace && named
			})
		case modeChanged:
			caused = s.explains(q, after, q.mode) && !s.explains(q, before, modeBefore)
			q.mode = modeBefore
		case !before.SameFor(after, q.workload):
			caused = s.explains(q, after, q.mode) && !s.explains(q, before, q.mode)
		}
		if caused {
			q.found = cause{c.Number, c.Time}
		}
		return caused || c.Truncated
	})
}

func (s *search) explains(q *inquiry, set *policy.Set, mode policy.Mode) bool {
	return set.EvaluateSide(s.view, q.connection, q.direction).Under(mode) == q.verdict
}

// revertPolicies restores the earlier versions of the policies that can select a workload of the inquiries.
func (s *search) revertPolicies(edits []api.RecordedEdit) {
	var created []policy.Key
	var earlier []policy.Policy
	for _, e := range edits {
		key := policy.Key{Kind: e.Kind, Namespace: e.Namespace, Name: e.Name}
		inScope := func(q *inquiry) bool { return e.Namespace == "" || e.Namespace == q.workload.Namespace }
		changesText := e.What != "" && e.What != "expired"
		if !changesText || e.Shadow || !slices.ContainsFunc(s.pending, inScope) {
			continue
		}
		if e.What == "created" {
			created = append(created, key)
			continue
		}
		if p, ok := parseEdit(e, e.Before); ok {
			earlier = append(earlier, p)
			continue
		}

		// Without the earlier text, the cause stays unknown wherever the policy may have applied.
		without := s.set.Without(key)
		s.pending = slices.DeleteFunc(s.pending, func(q *inquiry) bool {
			return inScope(q) && (e.What == "removed" || !without.SameFor(s.set, q.workload))
		})
	}
	if len(created)+len(earlier) == 0 {
		return
	}

	set, err := s.set.Without(created...).With(earlier...)
	if err != nil {
		s.pending = nil
		return
	}
	s.set = set
}

// parseEdit parses one of the texts of an edit, unless it was not recorded in full.
func parseEdit(e api.RecordedEdit, text string) (policy.Policy, bool) {
	p, _, ok := policy.ParseClosed(e.Name, []byte(text))
	p.Namespace, p.Name, p.Shadow = e.Namespace, e.Name, e.Shadow // the text of a promoted shadow differs in these
	return p, ok && !e.Partial
}
