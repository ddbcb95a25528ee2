package alert

import "cmp"

// The attempts of a slow scan are so far apart that each begins a new episode, and the alerts for the first attempts are
// sent before the scan is recognized. To keep them together, all episodes of a client that begin with a closed port form
// one incident, which has the ID of the first episode. Each episode also keeps its own ID for "bulkhead alerts allow".

// scanLocked returns the ID of the possible scan that an alert about a connection is part of, or "".
func (f *Folder) scanLocked(a *Alert) string {
	if !a.allowable() || a.isOutage() {
		return ""
	}
	openScan := ""
	for _, o := range f.connectionAlertsLocked(actor(a)) {
		if o.Details.Episode == a.Details.Episode {
			return o.Details.Scan
		}
		if !o.settled() && a.Last.Sub(o.lastGrowth()) < f.Quiet {
			openScan = cmp.Or(openScan, o.Details.Scan)
		}
	}
	if !a.closedPort {
		return ""
	}
	return cmp.Or(openScan, a.ownID())
}

// NeedsOwnID reports whether the alert is a later step of a possible scan and id is not its own ID. Allowing id must not
// cover such an alert unless its connections are named, because the user may have seen only the first step.
func (a *Alert) NeedsOwnID(id string) bool {
	d := a.Details
	if d == nil || d.Scan == "" || d.ClientID == "" {
		return false
	}
	return d.ClientID != d.Scan && d.ClientID != id
}
