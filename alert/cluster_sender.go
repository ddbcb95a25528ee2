package alert

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// leaveToOtherNodeLocked reports whether a due alert should not be sent now, because another node
// has sent it or is about to. In that case it marks the alert as sent or postpones it.
func (f *Folder) leaveToOtherNodeLocked(r *entry, now time.Time) bool {
	if r.Alert.Severity.AtLeast(High) {
		return false
	}
	var senders []*remoteAlert
	var waitUntil time.Time
	for node, remote := range f.remote[r.Key] {
		if remote.Waits && node < f.Node {
			waitUntil = ordered.Later(waitUntil, remote.at.Add(claimTimeout))
		}
		if remote.wasSentFor(r, f.Quiet) {
			senders = append(senders, remote)
		}
	}
	allSent := sentAllEdges(senders, r.Alert.Details.Edges)
	switch {
	case len(senders) > 0 && (allSent || r.Sent.IsZero()):
		f.markSentByOthersLocked(r, senders, now)
		if !allSent { // schedule an update for the edges that the other nodes did not send
			r.Edges-- // updateDue schedules an update only if the alert has more edges than are recorded as sent
			r.updateDue(now, f)
		}
		return true
	case waitUntil.After(now):
		r.due = waitUntil
		return true
	}
	return false
}

// wasSentFor reports whether the other node's notification is recent and severe enough to replace that of r.
func (remote *remoteAlert) wasSentFor(r *entry, quiet time.Duration) bool {
	if remote.Sent.IsZero() || remote.Sent.Before(r.deniedAgain) {
		return false
	}
	return remote.Worst.AtLeast(r.Alert.Severity) && r.Alert.Last.Sub(remote.Alert.Last) < quiet
}

// sentAllEdges reports whether each edge was in the notification of some sender.
func sentAllEdges(senders []*remoteAlert, edges []Edge) bool {
	var sent []Edge
	for _, remote := range senders {
		known := remote.Alert.Details.Edges
		sent = append(sent, known[:min(remote.Edges, len(known))]...)
	}
	for _, e := range edges {
		if !slices.ContainsFunc(sent, e.same) {
			return false
		}
	}
	return true
}

// markSentByOthersLocked records that other nodes have sent an alert.
func (f *Folder) markSentByOthersLocked(r *entry, senders []*remoteAlert, now time.Time) {
	r.Times = max(r.Times, 1)
	for _, remote := range senders {
		r.Times = max(r.Times, remote.Times)
		r.With = cmp.Or(r.With, remote.With)
	}
	r.Sent = now
	r.Worst = r.Alert.Severity
	r.Edges = len(r.Alert.Details.Edges)
	r.due = time.Time{}
	r.deniedAgain = time.Time{}
	r.dirty = true
	f.markStaleLocked()
}

// copyRemoteEdgesLocked copies the edges that other nodes saw into r, with zero counts. It is called when this node sends
// a notification, which includes those edges. Once r is shared, the other nodes see that they need not send them again.
func (f *Folder) copyRemoteEdgesLocked(r *entry) {
	if !r.Alert.isConnection() {
		return
	}
	d := r.Alert.Details
	for _, remote := range f.remote[r.Key] {
		for _, e := range remote.Alert.Details.Edges {
			if !slices.ContainsFunc(d.Edges, e.same) && len(d.Edges) < maxEdges {
				e.Count = 0
				e.by = [3]uint64{}
				d.Edges = append(d.Edges, e)
			}
		}
	}
}
