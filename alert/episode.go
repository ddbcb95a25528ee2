package alert

import (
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

// episodeLocked returns the name of the episode that an alert about a connection belongs to. It returns "" for the first
// episode of a client, which has no name, and for alerts that are not divided into episodes.
func (f *Folder) episodeLocked(a *Alert, now time.Time) string {
	if !a.allowable() || a.isOutage() {
		return ""
	}
	e := edgeOf(a)
	var latest *Alert
	for _, o := range f.connectionAlertsLocked(actor(a)) {
		if slices.ContainsFunc(o.Details.Edges, e.continues) {
			return o.Details.Episode
		}
		if latest == nil || o.lastGrowth().After(latest.lastGrowth()) {
			latest = o
		}
	}
	if latest == nil {
		return ""
	}
	growing := a.Last.Sub(latest.lastGrowth()) < episodeGap && !latest.settled()
	switch {
	case growing || latest.Details.Muted.After(now):
		return latest.Details.Episode
	case e.Clients != "":
		return e.subject(serverName(e)) + " " + clientSubject(e.Clients.List()[0])
	}
	return e.subject(serverName(e))
}

// connectionAlertsLocked returns the alerts of all nodes about the connections of a client, except for outages.
func (f *Folder) connectionAlertsLocked(client string) (out []*Alert) {
	add := func(o *Alert) {
		if o.allowable() && !o.isOutage() && actor(o) == client {
			out = append(out, o)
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
	acknowledged := !a.Details.Acked.IsZero() && !a.Time.After(a.Details.Acked)
	return allowed || acknowledged
}

// inEpisode returns a copy of the alert that belongs to an episode.
func (a Alert) inEpisode(episode string) Alert {
	r := a.firstRemedy(a.ownID())
	a = a.clone()
	a.Details.Episode = episode
	a.setRemedy(r) // the episode has its own ID
	return a
}
