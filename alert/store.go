package alert

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Changes returns the records that changed since the last call, and the keys of those that were removed.
func (f *Folder) Changes() (changed []Record, removed []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	removed, f.removed = f.removed, nil
	for _, r := range f.entries {
		if r.dirty {
			r.dirty = false
			record := r.Record
			record.Alert = r.Alert.clone()
			changed = append(changed, record)
		}
	}
	return changed, removed
}

// Restore loads stored records. Call it before the first Add.
func (f *Folder) Restore(list []Record) {
	f.lock()
	defer f.mu.Unlock()
	now := f.Now()
	for _, record := range list {
		record.Sent = ordered.Earlier(record.Sent, now) // a time in the future would delay updates until then
		if record.Alert.Details == nil {
			record.Alert.Details = &Details{}
		}
		for i := range record.Alert.Details.Edges {
			e := &record.Alert.Details.Edges[i]
			e.by[0] = e.Count // the reporting ends are not stored
		}
		r := &entry{Record: record, began: now}
		f.entries[record.Key] = r
		f.scheduleLocked(r, now) // the previous daemon may have crashed before sending it
	}
	f.markStaleLocked() // other nodes drop the alerts that are not shared again
}

// Ack acknowledges all alerts with the given ID, so that they are sent again only if they escalate.
// It returns the number of such alerts.
func (f *Folder) Ack(id string) int { return f.AckIf(id, func(*Alert) bool { return true }) }

// AckIf is like Ack, but acknowledges only the alerts that match the predicate.
func (f *Folder) AckIf(id string, matches func(*Alert) bool) int {
	return f.mark(id, func(r *entry) {
		if matches(&r.Alert) {
			f.ackLocked(r)
		}
	})
}

// AckListed is like Ack for one alert that [Folder.ListOfKind] returns, which may consist of several.
func (f *Folder) AckListed(listed *Alert) {
	var leads map[string][]string
	f.mark(listed.ID, func(r *entry) {
		if leads == nil {
			leads = f.leadsLocked()
		}
		lead := f.leadLocked(r.Key, r.With)
		part, found := f.partOfKindLocked(listed.Kind, leads[lead], lead)
		if !found || !part.First.Equal(listed.First) {
			return
		}
		if r.Alert.Kind == listed.Kind || f.mergedLocked(leads[lead], lead).Kind == listed.Kind {
			f.ackLocked(r)
		}
	})
}

func (f *Folder) ackLocked(r *entry) {
	at := ordered.Later(f.Now(), r.Alert.Time)
	for _, remote := range f.remote[r.Key] {
		at = ordered.Later(at, remote.Alert.Time) // another node's clock may be ahead
	}
	r.ack(at)
}

func (r *entry) ack(at time.Time) {
	r.Alert.Details.Acked = at
	r.Edges = len(r.Alert.Details.Edges)
	r.due = time.Time{}
	r.deniedAgain = time.Time{}
	r.dirty = true
}

// Mute suppresses all alerts with the given ID until the given time. It returns the number of such
// alerts.
func (f *Folder) Mute(id string, until time.Time) int {
	return f.mark(id, func(r *entry) {
		r.Alert.Details.Muted = until
		r.due = time.Time{}
	})
}

// End records that the state which an alert reports is over, and replaces its texts. It neither acknowledges the alert nor
// sends it again.
func (f *Folder) End(id, reason, advice string) {
	f.mark(id, func(r *entry) { r.Alert.end(f.Now(), reason, advice) })
}

func (a *Alert) end(at time.Time, reason, advice string) {
	a.Reason, a.Advice = reason, advice
	a.Details.Ended, a.Details.Advice = at, nil
}

// maxResponses is the number of most recent responses that an alert keeps.
const maxResponses = 16

// Respond records a response in the alerts with the given ID and kind.
func (f *Folder) Respond(id string, kind Kind, response Response) {
	f.mark(id, func(r *entry) {
		if r.Alert.Kind != kind {
			return
		}
		d := r.Alert.Details
		excess := max(0, len(d.Responses)+1-maxResponses)
		d.Responses = append(slices.Clone(d.Responses[excess:]), response)
		f.noteRequestsLocked(d)
	})
}

// hasID reports whether id is the ID of the alert or of its incident.
func (a *Alert) hasID(id string, origins map[string]origin) bool {
	return a.ID == id || a.incident(origins) == id
}

// mark calls update for each alert with the given ID, and returns their number. It first copies those that only other
// nodes saw.
func (f *Folder) mark(id string, update func(*entry)) (n int) {
	f.lock()
	defer f.mu.Unlock()
	origins := f.originsLocked()
	f.adoptLocked(id, origins)
	for _, r := range f.entries {
		if r.Alert.hasID(id, origins) {
			update(r)
			r.dirty = true
			f.markStaleLocked()
			n++
		}
	}
	return n
}

// adoptLocked makes local copies, with zero counts, of alerts that only other nodes saw, so that
// they can be acknowledged or muted here.
func (f *Folder) adoptLocked(id string, origins map[string]origin) {
	for key, nodes := range f.remote {
		for _, remote := range nodes {
			if !remote.Alert.hasID(id, origins) || f.entries[key] != nil {
				continue
			}
			f.newEntryLocked(key, f.Now()).copyWithoutCounts(remote)
		}
	}
}

// copyWithoutCounts fills a new entry from the alert of another node.
func (r *entry) copyWithoutCounts(remote *remoteAlert) {
	key := r.Key
	r.Record = remote.cloneRecord()
	r.Key, r.Edges = key, min(r.Edges, len(r.Alert.Details.Edges))
	r.Alert.Count = 0
	r.Alert.Details.More = 0
	for i := range r.Alert.Details.Edges {
		r.Alert.Details.Edges[i].Count = 0
		r.Alert.Details.Edges[i].by = [3]uint64{}
	}
}

// Redo takes a result of [Folder.Changes] that could not be stored, so that the next call of
// Changes returns it again.
func (f *Folder) Redo(changed []Record, removed []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removed = append(f.removed, removed...)
	for _, record := range changed {
		if r := f.entries[record.Key]; r != nil {
			r.dirty = true
		}
	}
}
