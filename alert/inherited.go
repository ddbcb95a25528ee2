package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// The alerts of a node that no longer runs are inherited: they are listed as if it still shared them. If it does share
// one, that state takes precedence.

// SentState returns the state of one of this node's alerts for [Folder.Inherit], or nil if that was not sent.
func (f *Folder) SentState(key string) *Shared {
	f.lock()
	defer f.mu.Unlock()
	r := f.entries[key]
	if r == nil || r.Sent.IsZero() {
		return nil
	}
	s := r.shared()
	s.Waits, s.Evidence = false, nil
	return &s
}

// Outdates reports whether s differs from an earlier state of the alert by more than a few events.
func (s *Shared) Outdates(earlier *Shared) bool {
	stateOf := func(s *Shared) sharedState {
		state := sharedStateOf(&entry{Record: s.Record})
		for _, t := range []*time.Time{&state.sent, &state.acked, &state.muted, &state.responded} {
			*t = t.Round(0).UTC() // as after a transfer
		}
		state.count = max(state.count, 1) // a copy that only has an acknowledgement never doubles
		return state
	}
	return stateOf(earlier).needsSharing(stateOf(s))
}

// Inherit replaces the inherited alerts, which are given by key and node. It does not modify them.
func (f *Folder) Inherit(byKey map[string]map[string]*Shared) {
	f.lock()
	defer f.mu.Unlock()
	for key, nodes := range f.inherited {
		maps.DeleteFunc(f.remote[key], func(node string, remote *remoteAlert) bool { return remote == nodes[node] })
		if len(f.remote[key]) == 0 {
			delete(f.remote, key)
		}
	}

	f.inherited = map[string]map[string]*remoteAlert{}
	for key, nodes := range byKey {
		for node, s := range nodes {
			if !s.valid() {
				continue
			}
			remote := newRemoteAlert(node, &Shared{Record: s.cloneRecord(), By: s.By}, f.Now())
			putRemote(f.inherited, key, node, remote)
			if f.remote[key][node] == nil {
				putRemote(f.remote, key, node, remote)
			}
			if r := f.entries[key]; r != nil {
				r.adoptAckAndMute(remote.Alert.Details)
			}
		}
	}
}

func putRemote(byKey map[string]map[string]*remoteAlert, key, node string, remote *remoteAlert) {
	if byKey[key] == nil {
		byKey[key] = map[string]*remoteAlert{}
	}
	byKey[key][node] = remote
}

func (s *Shared) cloneRecord() Record {
	r := s.Record
	r.Alert = r.Alert.clone()
	return r
}

// Reclaim restores an alert that an earlier machine with this node's name has sent, unless this node has one with its key.
func (f *Folder) Reclaim(key string, s *Shared) {
	f.lock()
	defer f.mu.Unlock()
	if f.entries[key] != nil || slices.Contains(f.removed, key) || !s.valid() {
		return
	}
	record := newRemoteAlert(f.Node, &Shared{Record: s.cloneRecord(), By: s.By}, f.Now()).Record
	record.Key, record.Edges = key, min(record.Edges, len(record.Alert.Details.Edges))
	r := f.newEntryLocked(key, f.Now())
	r.Record, r.dirty = record, true
	f.markStaleLocked()
}

// continueLocked starts the new entry for an event from another node's alert, if that is inherited, acknowledged or muted.
// A workload that moves therefore causes no second notification. High and critical events are always sent.
func (f *Folder) continueLocked(r *entry, a *Alert, now time.Time) {
	if a.Severity.AtLeast(High) {
		return
	}
	var from *remoteAlert
	for node, remote := range f.remote[r.Key] {
		d := remote.Alert.Details
		dealtWith := !d.Acked.IsZero() && !remote.Alert.Time.After(d.Acked)
		recent := a.Last.Sub(remote.Alert.Last) < f.Quiet
		continues := d.Muted.After(now) || (recent && (dealtWith || f.inherited[r.Key][node] != nil))
		if continues && !remote.Sent.IsZero() && (from == nil || compareMarks(&remote.Alert, &from.Alert) > 0) {
			from = remote
		}
	}
	if from == nil {
		return
	}

	r.copyWithoutCounts(from)
	r.Alert.Node, r.Alert.Client = a.Node, a.Client
	r.Alert.Details.Workloads, r.Alert.Details.Responses = nil, nil
	r.Sent = ordered.Earlier(r.Sent, now)
}

// compareMarks orders the states of an alert by their mute, acknowledgement and last event.
func compareMarks(a, b *Alert) int {
	return cmp.Or(a.Details.Muted.Compare(b.Details.Muted), a.Details.Acked.Compare(b.Details.Acked), a.Last.Compare(b.Last))
}
