package shadow

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// add merges the counts of another node. The result covers only the time in which all nodes that run a selected
// workload were counting, until [Counts.addKept] extends it.
func (u *use) add(o *use) {
	if o.Hits != nil {
		if u.Hits == nil {
			u.Hits = &store.PolicyHits{}
		}
		addHits(u.Hits, o.Hits)
	}
	switch {
	case o.Evidence == nil: // nothing to merge
	case u.Evidence == nil:
		u.Evidence = o.Evidence
	default:
		since := commonSince(u, o)
		u.Evidence = sumEvidence(u.Evidence, o.Evidence)
		u.Evidence.Since = since
	}
	u.Selected = union(u.Selected, o.Selected...)
	u.Started = union(u.Started, o.Started...)
	u.Held = union(u.Held, o.Held...)
}

// commonSince returns the later start of two pieces of evidence. If only one has selected workloads, its start counts.
func commonSince(a, b *use) time.Time {
	switch {
	case len(a.Selected) > 0 && len(b.Selected) == 0:
		return a.Evidence.Since
	case len(a.Selected) == 0 && len(b.Selected) > 0:
		return b.Evidence.Since
	}
	return ordered.Later(a.Evidence.Since, b.Evidence.Since)
}

func addHits(sum, o *store.PolicyHits) {
	sum.Since = ordered.Later(sum.Since, o.Since)
	sum.Unobserved = max(sum.Unobserved, o.Unobserved)
	sum.Resumed = ordered.Later(sum.Resumed, o.Resumed)
	addHit(&sum.Rest, o.Rest)
	for _, r := range o.Rules {
		addHit(hitOfRule(sum, directionOfHit(r), r.Index), r.Hit)
	}
}

func addHit(sum *store.Hit, o store.Hit) {
	sum.Allowed += o.Allowed
	sum.Denied += o.Denied
	sum.WouldDeny += o.WouldDeny
	sum.Last = ordered.Later(sum.Last, o.Last)
}

func sumEvidence(a, b *store.Evidence) *store.Evidence {
	sum := newEvidence(*a)
	sum.Passed += b.Passed
	sum.Denied += b.Denied
	sum.Opened += b.Opened
	sum.Refused += b.Refused
	sum.Beyond += b.Beyond
	sum.After = max(sum.After, b.After)
	for _, x := range b.Edges {
		sum.addEdge(x)
	}
	for _, p := range b.Phases {
		if known := sum.phases[p.Service]; known != nil {
			p.Start = p.Start || known.Start
			p.Early += known.Early
			p.Steady += known.Steady
		}
		sum.phases[p.Service] = &p
	}
	return sum.stored()
}

func (e *evidence) addEdge(x store.ShadowEdge) {
	known := e.edges[x.ShadowKey]
	switch {
	case known == nil && len(e.edges) >= maxShadowEdges:
		e.Beyond += x.Count
	case known == nil:
		e.edges[x.ShadowKey] = &trackedEdge{ShadowEdge: x}
	default:
		known.Count += x.Count
		known.First = ordered.Earlier(known.First, x.First)
		if x.Last.After(known.Last) {
			known.Last = x.Last
			known.Reason = x.Reason
		}
		known.Examples = union(known.Examples, x.Examples...)
		known.Examples = known.Examples[:min(len(known.Examples), maxExamples)]
	}
}

// union appends the items that list does not have.
func union[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
