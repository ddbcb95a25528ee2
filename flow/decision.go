package flow

import (
	"cmp"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// maxEarlier limits the replaced decisions that an edge remembers.
const maxEarlier = 4

// Decision is a user's decision on an edge. If At is zero, there is none.
type Decision struct {
	Accepted bool      `json:"accepted"` // false if it was refused
	At       time.Time `json:"at"`
	By       string    `json:"by,omitempty"`

	Change    string    `json:"change,omitempty"`   // identifies the change of policies whose undo withdraws it
	Earlier   *Decision `json:"earlier,omitempty"`  // applies again after that undo or, if At is zero, when its rule returns; immutable
	Withdrawn time.Time `json:"withdrawn,omitzero"` // when another decision on the edge was last withdrawn

	RemovedBy string `json:"removedBy,omitempty"` // the change that removed the rules of Earlier; its undo withdraws this refusal

	Unapplied *Decision `json:"unapplied,omitempty"` // was written to files, and applies once the active policies agree; immutable
}

// Modified returns the time of the decision, or of a later withdrawal or unapplied one. Between nodes, the latest one wins.
func (d Decision) Modified() time.Time {
	latest := ordered.Later(d.At, d.Withdrawn)
	if d.Unapplied != nil {
		return ordered.Later(latest, d.Unapplied.At)
	}
	return latest
}

// Replacing returns d as the successor of another decision.
func (d Decision) Replacing(earlier Decision) Decision {
	isReview := d.Change == ""
	isRefusal := isReview && !d.Accepted
	wasReviewed := earlier.Change == "" && !earlier.At.IsZero()
	isFirst := earlier.At.IsZero() && earlier.Earlier == nil
	switch {
	case isRefusal && earlier.Accepted: // its rules may have to be removed
		d.Earlier = earlier.newest(1)
	case isRefusal && wasReviewed: // the refusal is repeated
		d.Earlier, d.RemovedBy = earlier.Earlier, earlier.RemovedBy
	case isReview || isFirst: // no undo can bring the earlier decision back
	case d.Change == earlier.Change: // one change decides an edge once
		d.Earlier = earlier.Earlier
	default:
		d.Earlier = earlier.newest(maxEarlier)
	}
	return d
}

// newest copies the first n decisions of a chain.
func (d *Decision) newest(n int) *Decision {
	if d == nil || n == 0 {
		return nil
	}
	out := *d
	out.Earlier = d.Earlier.newest(n - 1)
	out.Unapplied = nil
	return &out
}

// Without returns the decision that would apply had a change never been made, and whether that change decided the edge.
func (d Decision) Without(change string, now time.Time) (out Decision, found bool) {
	switch {
	case cmp.Or(d.RemovedBy, d.Change) == change && d.Earlier != nil:
		out, _ = d.Earlier.Without(change, now) // stored chains may have the same change twice
		found = true
	case d.Change == change:
		found = true
	case d.Earlier != nil: // a later decision stays, but its undo must not bring this one back
		out = d
		out.Earlier = new(Decision)
		*out.Earlier, found = d.Earlier.Without(change, now)
	}
	if !found {
		return d, false
	}

	out.Withdrawn = now
	if !now.After(d.Modified()) { // the clock of another node is ahead
		out.Withdrawn = d.Modified().Add(time.Millisecond)
	}
	return out, true
}
