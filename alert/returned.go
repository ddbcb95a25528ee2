package alert

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// countedWithin is the maximum age of the packets that a repeat record counts.
const countedWithin = 10 * time.Second

// Reconsider calls passes for each denied edge, and marks the edges that are now allowed. If such
// an edge is denied again later, its alert is sent again even if it was acknowledged, because a
// revoked permission may cause an outage.
func (f *Folder) Reconsider(passes func(*Alert, Edge) bool) {
	f.lock()
	defer f.mu.Unlock()
	for _, r := range f.entries {
		if r.Alert.Kind != DeniedBy {
			continue
		}
		for i := range r.Alert.Details.Edges {
			e := &r.Alert.Details.Edges[i]
			allowed := e.reconsider(&r.Alert, passes)
			switch {
			case allowed && e.Passed.IsZero():
				e.Passed = f.Now()
				r.dirty = true
				f.markStaleLocked()
			case !allowed && !e.Passed.IsZero():
				e.denyAgain() // a later change has revoked the permission
				e.closed = true
				r.dirty = true
				f.markStaleLocked()
			}
		}
	}
}

// denyAgain marks an allowed edge as denied. It also clears the change that caused the edge's earlier denial.
func (e *Edge) denyAgain() {
	e.Passed = time.Time{}
	e.Until = ""
	e.Change = ""
}

// reconsider reports whether an edge is allowed. An edge with several outside clients is allowed only if every client is.
// For such an edge, reconsider also records the allowed clients in e.admitted.
func (e *Edge) reconsider(a *Alert, passes func(*Alert, Edge) bool) bool {
	if len(e.Clients.List()) < 2 {
		return passes(a, *e)
	}
	var admitted []netip.Addr
	for _, client := range e.Clients.List() {
		one := e.from(client)
		if slices.Contains(e.admitted.List(), client) {
			one.Passed = e.Last // passes treats an edge that has passed before differently
		}
		if passes(a, one) {
			admitted = append(admitted, client)
		}
	}
	e.admitted = addressesOf(admitted...)
	return len(admitted) == len(e.Clients.List())
}

// causeLocked returns the policy or mode change that blocked the connection of an alert, or "".
// Such an outage has its own alert and ID, so that it is acknowledged, muted and allowed separately
// from the client's other denials. An edge remains part of its outage even after later changes,
// but no change explains a call that a quarantine blocks.
func (f *Folder) causeLocked(a *Alert) (cause string) {
	if a.Kind != DeniedBy || a.Verdict != policy.Deny || a.edge.metQuarantine() {
		return ""
	}
	e := edgeOf(a)
	if e.Until != "" {
		return e.BeganBy()
	}
	latest := a.Last.Add(-f.Quiet) // older outages have ended
	for _, r := range f.entries {
		o := &r.Alert
		newerOutage := o.isOutage() && o.Last.After(latest)
		if newerOutage && actor(o) == actor(a) && slices.ContainsFunc(o.Details.Edges, e.same) {
			cause = o.Details.Cause
			latest = o.Last
		}
	}
	return cause
}

// noteDeniedAgain schedules an update if a previously allowed edge is denied again.
func (r *entry) noteDeniedAgain(a *Alert, now time.Time) {
	if r.Alert.Details == nil || a.Kind != DeniedBy || a.Verdict == policy.Allow {
		return
	}
	at := a.Last
	if a.repeat {
		at = at.Add(-countedWithin) // the counted packets may be from before the edge was allowed
	}
	i := slices.IndexFunc(r.Alert.Details.Edges, edgeOf(a).same)
	if i < 0 {
		return
	}
	e := &r.Alert.Details.Edges[i]
	deniedAfterPassing := !e.Passed.IsZero() && at.After(e.Passed)
	if e.closed || deniedAfterPassing {
		e.denyAgain()
		e.closed = false
		if r.deniedAgain.IsZero() {
			r.deniedAgain = now
		}
	}
}

// ToUndo separates the two parts of [Edge.Until]: the description of a change, which is the same on
// all nodes, and the node-specific command that undoes it.
const ToUndo = " (to undo it"

// latestChange returns the latest change that denies edges of the alert, and the number of those
// edges.
func (d *Details) latestChange() (n int, until string) {
	var latest Edge
	for _, e := range d.Edges {
		switch {
		case e.Until == "" || !e.Passed.IsZero(): // unrelated to a change, or allowed again
		case n > 0 && e.BeganBy() == latest.BeganBy():
			n++
		default:
			latest = e
			n = 1
		}
	}
	return n, latest.Until
}

// BeganBy returns the change in Until, without the command that undoes it.
func (e Edge) BeganBy() string { return cmp.Or(e.Change, legacyChange(e.Until)) }
