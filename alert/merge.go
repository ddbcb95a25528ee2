package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// mergeEvent merges a duplicate into the alert, except for counts and edges.
func (a *Alert) mergeEvent(o *Alert) {
	a.First = ordered.Earlier(a.First, o.First)
	a.Last = ordered.Later(a.Last, o.Last)
	a.Verdict = max(a.Verdict, o.Verdict) // if some connections passed and others were stopped, report that they passed
	if o.Severity.rank() > a.Severity.rank() {
		a.Severity = o.Severity
		a.Kind = o.Kind
		a.Technique = o.Technique
		a.Breaks = o.Breaks
		a.Violated = o.Violated
	}
	d := a.Details
	for _, w := range append([]string{o.Client.Workload}, o.Details.Workloads...) {
		if w != "" && !slices.Contains(d.Workloads, w) && len(d.Workloads) < maxWorkloads {
			d.Workloads = append(d.Workloads, w)
		}
	}
	for _, f := range o.Details.Frames {
		d.addFrame(f)
	}
	if len(o.Details.Changes) > 0 {
		d.Changes = o.Details.Changes
	}
	a.Client.Process = preferRunning(a.Client.Process, o.Client.Process)
	d.Version = cmp.Or(o.Details.Version, d.Version)
}

// preferRunning returns first, or second if first had exited before it was looked up.
func preferRunning(first, second *flow.Process) *flow.Process {
	running := first != nil && first.Command != ""
	if running || second == nil {
		return first
	}
	return second
}

// join merges a related alert, from another node or for another port.
func (a *Alert) join(o *Alert) {
	a.mergeEvent(o)
	if a.Count == 0 { // the local copy exists only to record an acknowledgement, mute or response
		a.Node = o.Node
	}
	a.Time = ordered.Later(a.Time, o.Time)
	d := a.Details
	d.Acked = ordered.Later(d.Acked, o.Details.Acked)
	d.Muted = ordered.Later(d.Muted, o.Details.Muted)
	for _, e := range o.Details.Edges {
		d.join(e)
	}
	d.Responses = append(slices.Clone(d.Responses), o.Details.Responses...)
	d.More += o.Details.More
	switch {
	case a.isConnection():
		a.Count = d.count()
	case a.Kind == LateralMovement:
		a.Count = uint64(len(d.Edges))
	case a.Kind == PortScan: // both ends may have reported the scan, so the counts are not added
		a.Ports = max(a.Ports, o.Ports, len(d.Edges))
		a.Count = max(a.Count, o.Count, uint64(len(d.Edges)))
	default:
		a.Count += o.Count
	}
}

// join merges e into a matching edge, or adds it.
func (d *Details) join(e Edge) {
	i := slices.IndexFunc(d.Edges, e.same)
	if i < 0 {
		if len(d.Edges) < maxEdges {
			d.Edges = append(d.Edges, e)
		} else {
			d.More++
		}
		return
	}
	d.Edges[i].merge(e)
}

// merge adds the connections of o, which is the same edge.
func (e *Edge) merge(o Edge) {
	for end := range e.by {
		e.by[end] += o.by[end]
	}
	// Both ends may report the same connections, so the higher count applies.
	reported := e.by[0] + max(e.by[policy.Egress], e.by[policy.Ingress])
	e.Count = max(e.Count, o.Count, reported)
	e.First = ordered.Earlier(e.First, o.First)
	e.Last = ordered.Later(e.Last, o.Last)
	e.Verdict = max(e.Verdict, o.Verdict)
	e.AppProtocol = cmp.Or(e.AppProtocol, o.AppProtocol)
	if o.Until != "" {
		e.Until = o.Until
		e.Change = o.Change
	}
	e.Process = preferRunning(e.Process, o.Process)
	e.addClients(o.Clients.List())
}

// mayBeRollout reports whether an alert is about new connections of the kind that a rollout causes.
// All such alerts of a client are sent in one notification.
func (a *Alert) mayBeRollout() bool {
	return a.isConnection() && a.Kind != NewDestination && a.Client.Service != "world" && a.Server.Service != metadata
}

// sendLocked returns an alert for delivery, merged with the client's other pending alerts about new connections.
func (f *Folder) sendLocked(r *entry, now time.Time) Alert {
	all := []*entry{r}
	if r.Alert.mayBeRollout() {
		for _, c := range f.entries {
			related := c != r && c.Alert.ID == r.Alert.ID && c.Alert.mayBeRollout()
			if related && !c.due.IsZero() && !c.muted(now) {
				all = append(all, c)
			}
		}
	}
	// The first alert becomes the lead: prefer one that was already sent, then sort by key so that all nodes agree.
	slices.SortFunc(all, func(a, b *entry) int {
		return cmp.Or(ordered.CompareBool(a.Sent.IsZero(), b.Sent.IsZero()), cmp.Compare(a.Key, b.Key))
	})
	lead := f.leadLocked(all[0].Key, all[0].With)
	for _, c := range all[1:] {
		if c.Sent.IsZero() {
			c.With = lead
		}
	}
	a := f.mergedLocked(f.leadsLocked(), lead)
	for _, c := range all {
		f.copyRemoteEdgesLocked(c)
		f.markSentLocked(c, now)
	}
	a.Time = now
	return finalize(a, f.originsLocked())
}

// leadLocked returns the key of the lead alert, whose notification includes the alert with the
// given key. It returns with if that alert still exists, and otherwise key.
func (f *Folder) leadLocked(key, with string) string {
	if f.entries[with] == nil && len(f.remote[with]) == 0 {
		return key
	}
	return with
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

// mergedLocked merges all alerts that share the notification of lead, including those of other
// nodes.
func (f *Folder) mergedLocked(leads map[string][]string, lead string) (out Alert) {
	keys := leads[lead]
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
func (f *Folder) List() []Alert { return f.ListWithChanges(nil) }

// ListWithChanges is like List, but describes changes in this node's terms, because each node numbers its own generations.
// untilByChange maps an [Edge.Change] to the [Edge.Until] to use for it.
func (f *Folder) ListWithChanges(untilByChange map[string]string) []Alert {
	f.lock()
	defer f.mu.Unlock()
	leads := f.leadsLocked()
	origins := f.originsLocked()
	out := make([]Alert, 0, len(leads))
	for lead, keys := range leads {
		if !slices.ContainsFunc(keys, f.wasSentLocked) {
			continue
		}
		a := f.mergedLocked(leads, lead)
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
