package alert

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Due returns the alerts to send now.
func (f *Folder) Due() []Alert {
	f.lock()
	defer f.mu.Unlock()
	return f.dueLocked(f.Now())
}

// Flush returns the alerts that are due or were never sent, except for muted ones. Call it when the
// daemon stops.
func (f *Folder) Flush() []Alert {
	f.lock()
	defer f.mu.Unlock()
	now := f.Now()
	for _, r := range f.entries {
		if r.Sent.IsZero() && !r.muted(now) {
			r.due = now
			f.next = now
		}
	}
	return f.dueLocked(now)
}

// dueLocked returns the alerts that are due and marks them as sent, except for those that another node sends.
func (f *Folder) dueLocked(now time.Time) (out []Alert) {
	if f.next.IsZero() || now.Before(f.next) {
		return nil
	}
	f.next = time.Time{}
	for _, r := range f.entries {
		if r.due.IsZero() || now.Before(r.due) {
			continue
		}
		leftToOtherNode := f.leaveToOtherNodeLocked(r, now)
		if !leftToOtherNode {
			out = append(out, f.sendLocked(r, now))
		}
	}
	// Sending one alert also changes the due times of related ones, so the next due time needs a second pass.
	for _, r := range f.entries {
		f.noteDueLocked(r.due)
	}
	slices.SortFunc(out, byLast)
	return out
}

// markSentLocked records that an alert was sent in its current state.
func (f *Folder) markSentLocked(r *entry, now time.Time) {
	r.due = time.Time{}
	r.deniedAgain = time.Time{}
	r.dirty = true
	f.markStaleLocked()
	r.Alert.Time = now
	r.Sent = now
	r.Worst = r.Alert.Severity
	r.Edges = len(r.Alert.Details.Edges)
	r.Times++
}

// hasScheduled reports whether any alert is scheduled to be sent.
func (f *Folder) hasScheduled() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.next.IsZero()
}

// scheduleLocked sets the due time of an alert and updates the folder's earliest due time.
func (f *Folder) scheduleLocked(r *entry, now time.Time) {
	r.updateDue(now, f)
	f.noteDueLocked(r.due)
}

// noteDueLocked updates the folder's earliest due time. A zero time is ignored.
func (f *Folder) noteDueLocked(due time.Time) {
	if due.IsZero() {
		return
	}
	if f.next.IsZero() || due.Before(f.next) {
		f.next = due
	}
}

// updateDue sets the time at which the alert is sent next.
func (r *entry) updateDue(now time.Time, f *Folder) {
	a := &r.Alert
	sent := !r.Sent.IsZero()
	settled := now.Add(f.Settle)
	reportsEdges := a.isConnection() || a.Kind == LateralMovement
	switch {
	case !sent && r.waitsForEdges():
		r.due = ordered.Earlier(settled, r.began.Add(2*f.Settle))
	case !sent:
		r.due = now
	case !r.deniedAgain.IsZero():
		r.due = ordered.Earlier(settled, r.deniedAgain.Add(2*f.Settle))
	case a.Severity.rank() > r.Worst.rank():
		r.due = now
	case reportsEdges && len(a.Details.Edges) > r.Edges:
		due := ordered.Later(settled, r.Sent.Add(r.updateBackoff(f)))
		if r.due.IsZero() || due.Before(r.due) { // repeats never postpone a scheduled update
			r.due = due
		}
	}
	if !r.due.IsZero() {
		r.due = ordered.Later(r.due, a.Details.Muted)
	}
}

// waitsForEdges reports whether the first notification is delayed to collect further edges. A scan that only other nodes
// saw gets no further edges, so it need not wait.
func (r *entry) waitsForEdges() bool {
	if r.Alert.Kind == PortScan {
		return len(r.Alert.Details.Edges) > 0
	}
	return r.Alert.isConnection()
}

// updateBackoff returns the minimum time between the last notification and one that adds edges. It doubles with each
// notification, and is shorter if an added edge leads to a server that no notification has mentioned.
func (r *entry) updateBackoff(f *Folder) time.Duration {
	const maxDoublings = 8
	backoff := f.Window << min(r.Times-1, maxDoublings)
	if r.hasNewTarget() {
		return min(backoff, f.Settle<<min(r.Times, maxDoublings))
	}
	return backoff
}

// hasNewTarget reports whether the client has tried a server that no notification has mentioned
// yet.
func (r *entry) hasNewTarget() bool {
	if r.Alert.Kind == NewDestination {
		return false
	}
	edges := r.Alert.Details.Edges
	for _, unsent := range edges[r.Edges:] {
		if !slices.ContainsFunc(edges[:r.Edges], func(sent Edge) bool { return sent.Server == unsent.Server }) {
			return true
		}
	}
	return false
}
