package observe

import (
	"cmp"
	"hash/maphash"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// firstPeriod is how long a service learns in any mode after its first connection in the cluster. It covers a
	// nightly job.
	firstPeriod = 24 * time.Hour
	// startPeriod is how long after its start a pod opens its start-only connections.
	startPeriod = 2 * time.Minute
)

// derivedBaseline is the baseline of services that were never in mode learn. It is derived from the edges of the cluster, so
// it is the same on every node and needs no storage. It is immutable.
type derivedBaseline struct {
	services map[identity.Service]serviceStart
	edges    map[uint64]bool // the allowed edges by edgeHash; true if accepted in review
	pools    []flow.Pool     // of allowed edges
}

type serviceStart struct {
	since     time.Time // of its first edge
	adopted   bool      // it was running before it was observed
	startSeen time.Time // when its first observed start was noticed; zero: not yet
}

var edgeSeed = maphash.MakeSeed()

// edgeHash returns a hash that is stored instead of the key to save memory, because a key is twenty times larger.
func edgeHash(k flow.Key) uint64 { return maphash.Comparable(edgeSeed, k.AnyNode()) }

// next builds a new baseline from the edges of a review. It keeps the times of first starts from h.
func (h *derivedBaseline) next(edges []flow.Edge, now time.Time) *derivedBaseline {
	out := &derivedBaseline{services: map[identity.Service]serviceStart{}, edges: map[uint64]bool{}}
	for i := range edges {
		e := &edges[i]
		if e.Allowed() || e.Decision.Accepted {
			hash := edgeHash(e.Key)
			out.edges[hash] = out.edges[hash] || e.Decision.Accepted
		}
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind != identity.Pod || e.First.IsZero() {
				continue
			}
			s := out.services[end.Service]
			if s.since.IsZero() || e.First.Before(s.since) {
				s.since = e.First
			}
			if end == e.Client && e.Adopted {
				s.adopted = true
			}
			if end == e.Client && e.Early {
				s.startSeen = cmp.Or(h.services[end.Service].startSeen, now)
			}
			out.services[end.Service] = s
		}
	}
	out.pools = flow.Pools(edges, (*flow.Edge).Allowed)
	return out
}

// IsNew reports whether a service is in its first period, in which it is learned from in any mode.
func (ob *Observer) IsNew(s identity.Service) bool {
	since := ob.derivedBaseline.Load().services[s].since
	return since.IsZero() || ob.now().Sub(since) < firstPeriod
}

// TeachesItself reports whether a service is in mode alert in a namespace that was never in mode learn. In a namespace
// that has left mode learn, the operator has chosen to be alerted about anything new.
func (ob *Observer) TeachesItself(s identity.Service) bool {
	taught := func(w *identity.Workload) bool { return ob.Baseline.Taught(w.Service) }
	return ob.desired.ModesWithoutSwitch().Of(s) == policy.AlertMode && !slices.ContainsFunc(ob.index.View().In(s.Namespace), taught)
}

// isUsual reports whether an allowed connection needs no alert although the locked baseline of a service lacks its edge.
func (ob *Observer) isUsual(c *Call, k flow.Key, lackedBy identity.Service) bool {
	h := ob.derivedBaseline.Load()
	accepted, allowed := h.edges[edgeHash(k)]
	if accepted || slices.ContainsFunc(h.pools, func(p flow.Pool) bool { return p.Contains(k) }) {
		return true
	}
	if ob.Baseline.Taught(lackedBy) {
		return false
	}
	_, aggregated := h.edges[edgeHash(k.Wide())]
	if allowed || aggregated {
		return true
	}
	isNew := func(end flow.End) bool { return end.Kind == identity.Pod && ob.IsNew(end.Service) }
	return isNew(k.Client) || isNew(k.Server) || h.isFirstStart(c.Client.Workload, c.Record.Time)
}

// isFirstStart reports whether a pod is starting, and is the first of an adopted service whose start is observed.
// The learning progress asks the user for such a restart, so the connections of that start must raise no alert.
func (h *derivedBaseline) isFirstStart(w *identity.Workload, at time.Time) bool {
	if w == nil || w.Adopted || at.Sub(w.Since) > startPeriod {
		return false
	}
	s := h.services[w.Service]
	return s.adopted && (s.startSeen.IsZero() || s.startSeen.After(w.Since))
}

// learns reports whether a service is learning, by its mode or because it is new and in mode alert.
func (ob *Observer) learns(s identity.Service) bool {
	mode := ob.desired.Snapshot().Modes.Of(s)
	if mode == policy.AlertMode {
		return !ob.Baseline.Taught(s) && ob.IsNew(s)
	}
	return mode == policy.Learn
}
