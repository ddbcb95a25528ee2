package alert

import (
	"cmp"
	"time"
)

// origin is the client that started an incident.
type origin struct {
	id, service string
	since       time.Time
}

// originsLocked maps each service in a lateral-movement chain to the origin of that chain.
func (f *Folder) originsLocked() map[string]origin {
	out := map[string]origin{}
	add := func(a *Alert) {
		if a.Kind != LateralMovement {
			return
		}
		for _, e := range a.Details.Edges {
			if e.Client == "" || e.Client == a.Client.Service {
				continue
			}
			if earliest, known := out[e.Client]; !known || a.First.Before(earliest.since) {
				out[e.Client] = origin{id: idOf(actor(a)), service: a.Client.Service, since: a.First}
			}
		}
	}
	for _, r := range f.entries {
		add(&r.Alert)
	}
	for _, nodes := range f.remote {
		for _, remote := range nodes {
			add(&remote.Alert)
		}
	}
	return out
}

// incident returns the ID of the incident that an alert belongs to, or its own ID.
func (a *Alert) incident(origins map[string]origin) string {
	id := a.ownID()
	service := a.Client.Service
	if a.isOutage() {
		return id // an outage alert is never part of an incident
	}
	if a.Details != nil {
		id = cmp.Or(a.Details.Scan, id)
	}
	for range maxChain { // follow the origins back to the first client; the limit ends a cycle
		o, inChain := origins[service]
		if !inChain || a.First.Before(o.since) {
			break
		}
		id = o.id
		service = o.service
	}
	return id
}

// beginsIncident reports whether the alerts of other clients get the ID of this one.
func (a *Alert) beginsIncident(origins map[string]origin) bool {
	for _, o := range origins {
		if o.id == a.ID {
			return true
		}
	}
	return false
}

// markCoveredLocked marks pending connection alerts as sent if the lateral-movement alert already includes all their unsent
// edges.
func (f *Folder) markCoveredLocked(chain *Alert, now time.Time) {
	for _, r := range f.entries {
		edges := r.Alert.Details.Edges
		if !r.Alert.isConnection() || len(edges) <= r.Edges {
			continue
		}
		if !chain.hasSteps(r.Alert.Client.Service, edges[r.Edges:]) {
			continue
		}
		if r.Sent.IsZero() {
			f.markSentLocked(r, now)
		} else {
			r.Edges = len(edges)
			r.due = time.Time{}
			r.dirty = true
		}
	}
}

// hasSteps reports whether the chain of a lateral-movement alert includes all of these edges of the client.
func (a *Alert) hasSteps(client string, edges []Edge) bool {
	for _, e := range edges {
		if !a.hasStep(client, e) {
			return false
		}
	}
	return true
}

// hasStep reports whether the chain of a lateral-movement alert includes an edge of the client.
func (a *Alert) hasStep(client string, e Edge) bool {
	for _, step := range a.Details.Edges {
		stepClient := cmp.Or(step.Client, a.Client.Service)
		step.Client = "" // e does not name its client
		if stepClient == client && step.same(e) {
			return true
		}
	}
	return false
}
