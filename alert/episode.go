package alert

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// An ID covers the connections that a user has seen together, because "bulkhead alerts allow ID" allows all of them. A
// new connection therefore joins the alerts of its client only while they are still growing and nobody has dealt with
// them. Otherwise it begins a new episode, which has its own ID. The episode is named after that connection, so that the
// nodes at both of its ends derive the same ID.

// episodeGap is how long an alert counts as growing after a new connection joined it. It is long enough to keep the
// connections of one rollout in one episode.
const episodeGap = 15 * time.Minute

// episodeLocked returns the name of the episode that an alert belongs to. It returns "" for the first episode of a client,
// which has no name, and for alerts that are not divided into episodes.
func (f *Folder) episodeLocked(a *Alert, now time.Time) string {
	if a.isFinding() {
		return f.findingEpisodeLocked(a, now)
	}
	if a.Kind == PortScan {
		episode, _ := f.scanEpisodeLocked(a, now)
		return episode
	}
	if !a.allowable() || a.isOutage() {
		return ""
	}
	e := edgeOf(a)
	alerts := f.connectionAlertsLocked(actor(a))
	open := slices.DeleteFunc(slices.Clone(alerts), (*Alert).acknowledged)

	var latest *Alert
	needsOwnAlert := false
	for _, o := range alerts {
		if o.hidesProgram(e) && len(open) < maxProgramAlerts && !o.Details.Muted.After(now) {
			needsOwnAlert = true
		} else if slices.ContainsFunc(o.Details.Edges, e.continues) && !o.isOtherProgram(a) {
			return o.Details.Episode
		}
		if latest == nil || o.lastGrowth().After(latest.lastGrowth()) {
			latest = o
		}
	}
	growing := latest != nil && a.Last.Sub(latest.lastGrowth()) < episodeGap && !latest.settled() && !needsOwnAlert
	switch {
	case latest == nil && !f.isDealtWithLocked(idOf(actor(a)), now): // the client's alerts of other kinds have that ID
		return ""
	case growing || latest != nil && latest.Details.Muted.After(now):
		return latest.Details.Episode
	case e.OnlyProgram():
		return e.subject(serverName(e)) + " " + a.processName()
	case e.Clients != "":
		return e.subject(serverName(e)) + " " + clientSubject(e.Clients.List()[0])
	}
	return e.subject(serverName(e))
}

// isFinding reports whether the alert is of a kind that has one alert for each cause, and that "bulkhead allow ID" accepts.
// Its episode decides only its ID, and is no part of its key.
func (a *Alert) isFinding() bool { return a.Kind == Tamper || a.Kind == DeniedLookup }

// findingEpisodeLocked is like episodeLocked for a finding. An episode is named after the key of its first one.
func (f *Folder) findingEpisodeLocked(a *Alert, now time.Time) string {
	key := keyOf(a)
	if r := f.entries[key]; r != nil {
		return r.Alert.Details.Episode
	}
	if nodes := f.remote[key]; len(nodes) > 0 {
		return nodes[slices.Min(slices.Collect(maps.Keys(nodes)))].Alert.Details.Episode
	}
	if !f.isDealtWithLocked(idOf(actor(a)), now) {
		return ""
	}

	var open []string
	for o := range f.allLocked() {
		if o.isFinding() && o.Details.Episode != "" && actor(o) == actor(a) && !o.dealtWith(now) {
			open = append(open, o.Details.Episode)
		}
	}
	if len(open) == 0 {
		return key
	}
	return slices.Min(open)
}

// isDealtWithLocked reports whether an alert with an ID is acknowledged or muted, so that a new one needs another ID.
func (f *Folder) isDealtWithLocked(id string, now time.Time) bool {
	for o := range f.allLocked() {
		if o.ID == id && o.dealtWith(now) {
			return true
		}
	}
	return false
}

// allLocked yields the alerts of all nodes.
func (f *Folder) allLocked() iter.Seq[*Alert] {
	return func(yield func(*Alert) bool) {
		for _, r := range f.entries {
			if !yield(&r.Alert) {
				return
			}
		}
		for _, nodes := range f.remote {
			for _, remote := range nodes {
				if !yield(&remote.Alert) {
					return
				}
			}
		}
	}
}

// connectionAlertsLocked returns the alerts of all nodes about the connections of a client, except for outages.
func (f *Folder) connectionAlertsLocked(client string) (out []*Alert) {
	for o := range f.allLocked() {
		if o.allowable() && !o.isOutage() && actor(o) == client {
			out = append(out, o)
		}
	}
	// If nodes have put a connection into different episodes, its events go to the earliest one.
	slices.SortFunc(out, func(a, b *Alert) int { return a.First.Compare(b.First) })
	return out
}

// continues reports whether e is a further event on the edge o. It is not if o has since been allowed and e comes from an
// outside client that o does not list.
func (e Edge) continues(o Edge) bool {
	newClient := e.Clients != "" && o.Clients != "" && !slices.Contains(o.Clients.List(), e.Clients.List()[0])
	if newClient && !o.Passed.IsZero() {
		return false
	}
	return e.same(o)
}

// lastGrowth returns when the latest connection joined the alert.
func (a *Alert) lastGrowth() time.Time {
	if a.Details.More > 0 { // the times of omitted edges are unknown
		return a.Last
	}
	at := a.First
	for _, e := range a.Details.Edges {
		at = ordered.Later(at, e.First)
	}
	return at
}

// settled reports whether the alert was acknowledged, or all of its connections have since been allowed.
func (a *Alert) settled() bool {
	edges := a.Details.Edges
	anyDenied := slices.ContainsFunc(edges, func(e Edge) bool { return e.Passed.IsZero() })
	allowed := len(edges) > 0 && !anyDenied
	return allowed || a.acknowledged()
}

// acknowledged reports whether the alert was acknowledged, and not sent again since.
func (a *Alert) acknowledged() bool {
	return !a.Details.Acked.IsZero() && !a.Time.After(a.Details.Acked)
}

func (a *Alert) dealtWith(now time.Time) bool { return a.acknowledged() || a.Details.Muted.After(now) }

// inEpisode returns a copy of the alert that belongs to an episode.
func (a Alert) inEpisode(episode string) Alert {
	r := a.firstRemedy(a.ownID())
	a = a.clone()
	a.Details.Episode = episode
	a.setRemedy(r) // the episode has its own ID
	return a
}
