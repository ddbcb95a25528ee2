package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// mayBeRollout reports whether an alert is about new connections of the kind that a rollout causes.
// All such alerts of a client are sent in one notification.
func (a *Alert) mayBeRollout() bool {
	return a.isConnection() && a.Kind != NewDestination && a.Client.Service != "world" && a.Server.Service != metadata
}

// sendLocked returns an alert for delivery, merged with the client's other pending alerts about new connections. It marks
// all of them as sent.
func (f *Folder) sendLocked(r *entry, now time.Time) Alert {
	all := []*entry{r}
	if r.Alert.mayBeRollout() {
		for _, other := range f.entries {
			related := other != r && other.Alert.ID == r.Alert.ID && other.Alert.mayBeRollout()
			if related && !other.due.IsZero() && !other.muted(now) {
				all = append(all, other)
			}
		}
	}
	// The first alert becomes the lead: prefer one that was already sent, then sort by key so that all nodes agree.
	slices.SortFunc(all, func(a, b *entry) int {
		return cmp.Or(ordered.CompareBool(a.Sent.IsZero(), b.Sent.IsZero()), cmp.Compare(a.Key, b.Key))
	})
	lead := f.leadLocked(all[0].Key, all[0].With)
	for _, member := range all[1:] {
		if member.Sent.IsZero() {
			member.With = lead
		}
	}
	a := f.mergedLocked(f.leadsLocked()[lead], lead)
	for _, member := range all {
		f.copyRemoteEdgesLocked(member)
		f.markSentLocked(member, now)
	}
	a.Time = now
	return finalize(a, f.originsLocked())
}

// leadLocked returns the key of the lead alert, whose notification includes the alert with the given key. recordedLead is
// the [Record.With] of that alert. If it is empty or names an alert that has been removed, the alert is its own lead.
func (f *Folder) leadLocked(key, recordedLead string) string {
	if f.entries[recordedLead] == nil && len(f.remote[recordedLead]) == 0 {
		return key
	}
	return recordedLead
}

// leadsLocked groups the keys of alerts that share a notification, by the key of their lead.
func (f *Folder) leadsLocked() map[string][]string {
	out := map[string][]string{}
	add := func(key, with string) {
		lead := f.leadLocked(key, with)
		out[lead] = append(out[lead], key)
	}
	for key, r := range f.entries {
		add(key, r.With)
	}
	for key, nodes := range f.remote {
		if f.entries[key] == nil {
			firstNode := slices.Min(slices.Collect(maps.Keys(nodes)))
			add(key, nodes[firstNode].With)
		}
	}
	return out
}

// mergedLocked merges alerts that share the notification of lead, including those of other nodes. It sorts keys.
func (f *Folder) mergedLocked(keys []string, lead string) (out Alert) {
	slices.SortFunc(keys, func(a, b string) int { // the lead comes first
		return cmp.Or(ordered.CompareBool(a != lead, b != lead), cmp.Compare(a, b))
	})
	add := func(a Alert) {
		if out.Details == nil {
			out = a.clone()
		} else {
			out.join(&a)
		}
	}
	for _, key := range keys {
		if r := f.entries[key]; r != nil {
			add(r.Alert)
		}
		for _, node := range slices.Sorted(maps.Keys(f.remote[key])) {
			add(f.remote[key][node].Alert)
		}
	}
	slices.SortStableFunc(out.Details.Edges, func(a, b Edge) int { return a.First.Compare(b.First) })
	return out
}

// finalize returns an alert in its final form, with the ID of its incident.
func finalize(a Alert, origins map[string]origin) Alert {
	a.Details.BeginsIncident = a.beginsIncident(origins)
	a = a.forDelivery()
	if a.Time.After(a.Details.Acked) { // the alert was sent again after it was acknowledged
		a.Details.Acked = time.Time{}
	}
	if id := a.incident(origins); id != a.ID {
		a.Details.ClientID = a.ID
		a.ID = id
	}
	return a
}

// List returns the retained alerts of all nodes, the newest last.
func (f *Folder) List() []Alert { return f.ListOfKind("", nil) }

// ListOfKind is like List for the alerts of one kind, or of all if kind is empty. If such alerts were sent as a part of
// another kind's notification, it returns that part.
//
// It also replaces the [Edge.Until] of each edge by this node's text for the same change. The texts differ between nodes,
// because the command that undoes a change names a node and its generation. untilByChange maps an
// [Edge.Change] to this node's text.
func (f *Folder) ListOfKind(kind Kind, untilByChange map[string]string) []Alert {
	f.lock()
	defer f.mu.Unlock()
	leads := f.leadsLocked()
	origins := f.originsLocked()
	out := make([]Alert, 0, len(leads))
	for lead, keys := range leads {
		if !slices.ContainsFunc(keys, f.wasSentLocked) {
			continue
		}
		a, found := f.partOfKindLocked(kind, keys, lead)
		if !found {
			continue
		}
		for i, e := range a.Details.Edges {
			if until, known := untilByChange[e.BeganBy()]; known && e.Until != "" {
				a.Details.Edges[i].Until = until
			}
		}
		out = append(out, finalize(a, origins))
	}
	slices.SortFunc(out, byLast)
	return out
}

// partOfKindLocked merges the alerts of one notification. If the result is of another kind, it merges only the alerts that
// have the wanted one.
func (f *Folder) partOfKindLocked(kind Kind, keys []string, lead string) (part Alert, found bool) {
	whole := f.mergedLocked(keys, lead)
	if kind == "" || whole.Kind == kind {
		return whole, true
	}
	isOther := func(key string) bool { return f.mergedLocked([]string{key}, lead).Kind != kind }
	keys = slices.DeleteFunc(slices.Clone(keys), isOther)
	if len(keys) == 0 {
		return Alert{}, false
	}
	return f.mergedLocked(keys, lead), true
}

func (f *Folder) wasSentLocked(key string) bool {
	if r := f.entries[key]; r != nil && !r.Sent.IsZero() {
		return true
	}
	for _, remote := range f.remote[key] {
		if !remote.Sent.IsZero() {
			return true
		}
	}
	return false
}
