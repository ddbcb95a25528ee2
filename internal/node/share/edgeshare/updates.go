package edgeshare

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

// Refresh is the interval at which a node publishes all of its changed edges. Counters need not be exact, so in between an
// edge is published only when it is new, changes a trait, or doubles its count.
const Refresh = 10 * time.Minute

// sharedEdge is the published state of an edge.
type sharedEdge struct {
	traits          edgeTraits
	count, activity uint64
	last            time.Time
}

// edgeTraits are the properties that are published whenever they change, because review, readiness and previews depend
// on them.
type edgeTraits struct {
	atClient, atServer            outcomes // other nodes have the other end, so a result for the whole edge would hide changes
	allowed, early, dns           bool
	decided                       int64
	clients, servers, vips, times int
	addrs                         int
	inContainer, podAddr          bool
	needsDescription              bool
	acknowledged                  int64
	recurred                      bool // since the acknowledgement
}

// outcomes tell which kinds of connections one end of an edge has seen.
type outcomes struct{ allowed, denied, wouldDeny, unanswered bool }

func outcomesOf(t flow.Tally) outcomes {
	return outcomes{t.Allowed > 0, t.Denied > 0, t.WouldDeny > 0, t.Unanswered > 0 && t.Unanswered >= t.Allowed+t.WouldDeny}
}

func sharedOf(e *flow.Edge) sharedEdge {
	traits := edgeTraits{
		atClient:    outcomesOf(e.AtClient),
		atServer:    outcomesOf(e.AtServer),
		allowed:     e.Allowed(),
		dns:         e.IsDNS(),
		early:       e.Early,
		inContainer: e.InContainer,
		podAddr:     resolve.WasUsedByPod(e),
		decided:     e.Decision.Modified().UnixNano(),
		clients:     namedCount(e.Clients),
		servers:     namedCount(e.Servers),
		vips:        len(e.VIPs.Items),
		times:       len(e.Times),
		addrs:       len(e.Addrs.Items),
	}
	traits.needsDescription = needsDescription(e)
	if !e.Acknowledged.IsZero() {
		traits.acknowledged, traits.recurred = e.Acknowledged.UnixNano(), e.Last.After(e.Acknowledged)
	}
	return sharedEdge{traits: traits, count: e.Count() + e.WouldDeny() + e.Denied(), activity: e.Activity, last: e.Last}
}

// needsUpdate reports whether an edge has changed enough to be published before the next refresh.
func (t sharedEdge) needsUpdate(e *flow.Edge) bool {
	current := sharedOf(e)
	grown := current.count >= 2*t.count || current.activity > t.activity+t.activity/4
	return current.traits != t.traits || grown || t.isOutdated(e, e.Last)
}

// isOutdated reports whether a changed edge should not wait for the next refresh, because it is young or was idle for long.
func (t sharedEdge) isOutdated(e *flow.Edge, at time.Time) bool {
	wait := min(2*Refresh, max(t.last.Sub(e.First), time.Minute/2))
	return at.Sub(t.last) >= wait
}
