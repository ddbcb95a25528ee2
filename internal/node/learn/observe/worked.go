package observe

import (
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// worked returns when the edge of a case was first seen on any node, if earlier connections on it were answered and
// it was not refused in review. Otherwise it returns the zero time. If the server's address has no owner, the edge to
// its last owner is used, because clients retry a dependency while it restarts.
func (ob *Observer) worked(c *alert.Case) time.Time {
	key := c.Sighting.Key
	if last, _ := ob.formerOwner(c.Server, &c.Record); last != c.Server {
		key.Server = flow.EndOf(last)
	} else if c.Expired != "" {
		key.Server = flow.End{Kind: identity.World, Name: c.Expired}
	}
	first, refused := ob.workedElsewhere.first(ob.hooks.Cluster, key, c.Record.Verdict)
	e, known := ob.Graph.Edge(key)
	if e.Refused() || (refused && !e.Decision.Accepted) {
		return time.Time{}
	}
	earlierHere := first.IsZero() || e.First.Before(first)
	if known && earlierHere && passedBefore(&e, c) {
		first = e.First
	}
	return first
}

// passedBefore reports whether connections other than that of the case were answered on an edge.
func passedBefore(e *flow.Edge, c *alert.Case) bool {
	own := uint64(0)
	if e.Key == c.Sighting.Key && c.Record.Verdict != policy.Deny {
		own = max(c.Record.Count, 1)
	}
	return e.Passed() > own && !(foundNoListener(e) && ignoresClosed(c.Record.Verdict))
}

// foundNoListener reports whether all connections that reached the server found its port closed. Those that mode alert
// let through count as passed even so.
func foundNoListener(e *flow.Edge) bool {
	t := e.AtServer
	return t.Unanswered > 0 && t.Allowed == 0 && t.Unanswered >= t.WouldDeny
}

// ignoresClosed reports whether a connection with some verdict disregards the earlier ones that found no listener. Their
// count is partly estimated, so a blocked connection does not: a missed outage is worse than a missed attempt of a scan.
func ignoresClosed(v policy.Verdict) bool { return v != policy.Deny }

// workedElsewhere indexes the edges of other nodes on which connections were answered.
type workedElsewhere struct {
	mu      sync.Mutex
	version string
	since   map[flow.Key]time.Time
	open    map[flow.Key]bool // not all connections found the port closed
	refused map[flow.Key]bool
}

// first returns when an edge first worked on another node, and whether it was refused there.
func (w *workedElsewhere) first(cluster EdgeExchange, key flow.Key, v policy.Verdict) (since time.Time, refused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if version := cluster.RemoteEdgesVersion(); version != w.version {
		w.version = version
		w.indexLocked(cluster.RemoteEdges())
	}
	if !w.open[key] && ignoresClosed(v) {
		return time.Time{}, w.refused[key]
	}
	return w.since[key], w.refused[key]
}

func (w *workedElsewhere) indexLocked(edges []flow.Edge) {
	w.since = map[flow.Key]time.Time{}
	w.open = map[flow.Key]bool{}
	w.refused = map[flow.Key]bool{}
	for _, e := range edges {
		if e.Refused() {
			w.refused[e.Key] = true
		}
		// Only the node of a server pod knows whether it answered.
		unconfirmed := e.Server.Kind == identity.Pod && e.AtServer.Heard == 0
		if e.Passed() == 0 || unconfirmed {
			continue
		}
		w.open[e.Key] = w.open[e.Key] || !foundNoListener(&e)
		if at, known := w.since[e.Key]; !known || e.First.Before(at) {
			w.since[e.Key] = e.First
		}
	}
}
