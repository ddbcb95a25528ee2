package shadow

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// maxShadowEdges limits the edges of one shadow, and maxAllShadowEdges those of all. Further connections are only
	// counted.
	maxShadowEdges    = 256
	maxAllShadowEdges = 32_768
	// maxExamples limits the pairs of workloads named per edge.
	maxExamples = 3
	// maxPhases limits the services whose life phases one shadow keeps.
	maxPhases = 1024
	// startPhase is how long a workload counts as starting. Migrations and cache warming happen only then.
	startPhase = time.Minute
)

func directionOf(k store.ShadowKey) policy.Direction {
	if k.AtServer {
		return policy.Ingress
	}
	return policy.Egress
}

// evidence is the mutable form of stored evidence.
type evidence struct {
	store.Evidence
	edges  map[store.ShadowKey]*trackedEdge
	phases map[identity.Service]*store.ServicePhase
	dirty  bool
}

func newEvidence(from store.Evidence) *evidence {
	e := &evidence{Evidence: from, edges: map[store.ShadowKey]*trackedEdge{}, phases: map[identity.Service]*store.ServicePhase{}}
	for _, x := range from.Edges {
		e.edges[x.ShadowKey] = &trackedEdge{ShadowEdge: x}
	}
	for _, p := range from.Phases {
		e.phases[p.Service] = &p
	}
	e.Edges = nil
	e.Phases = nil
	return e
}

// stored returns a copy with the edges sorted by descending number of connections.
func (e *evidence) stored() *store.Evidence {
	out := e.Evidence
	for _, x := range e.edges {
		c := x.ShadowEdge
		c.Examples = slices.Clone(x.Examples)
		out.Edges = append(out.Edges, c)
	}
	slices.SortFunc(out.Edges, func(a, b store.ShadowEdge) int {
		return cmp.Or(
			cmp.Compare(b.Count, a.Count),
			a.Key.Compare(b.Key),
			cmp.Compare(directionOf(a.ShadowKey), directionOf(b.ShadowKey)),
			ordered.CompareBool(a.Opened, b.Opened),
		)
	})
	for _, p := range e.phases {
		out.Phases = append(out.Phases, *p)
	}
	slices.SortFunc(out.Phases, func(a, b store.ServicePhase) int { return resolve.CompareServices(a.Service, b.Service) })
	return &out
}

// comparison is the verdict on one record at its reporting end, with and without shadows.
type comparison struct {
	key          store.ShadowKey
	time         time.Time
	count        uint64
	active       policy.Verdict // under the active policies
	shadowed     policy.Verdict // with all shadows
	reason       string         // why it would be denied, or was
	example      string
	service      identity.Service // of the end that the shadow selects
	since        time.Time        // when its workload began
	startSeen    bool
	edgesAllowed bool // there is room for another edge
}

// add counts a record. It returns its edge if the verdicts differ and the edge could be kept.
func (e *evidence) add(r *comparison) *trackedEdge {
	e.dirty = true
	switch {
	case r.active == policy.Allow && r.shadowed == policy.Allow:
		e.Passed += r.count
		e.pass(r)
		return nil
	case r.active == policy.Allow:
		e.Denied += r.count
	case r.shadowed == policy.Allow:
		e.Opened += r.count
	default:
		e.Refused += r.count
		return nil
	}
	key := r.key
	key.Opened = r.shadowed == policy.Allow
	x := e.edges[key]
	if x == nil {
		if len(e.edges) >= maxShadowEdges || !r.edgesAllowed {
			e.Beyond += r.count
			return nil
		}
		x = &trackedEdge{ShadowEdge: store.ShadowEdge{ShadowKey: key, First: r.time}}
		e.edges[key] = x
	}
	x.Count += r.count
	x.sinceAlert += r.count
	x.Reason = r.reason
	x.Last = ordered.Later(x.Last, r.time)
	if len(x.Examples) < maxExamples && !slices.Contains(x.Examples, r.example) {
		x.Examples = append(x.Examples, r.example)
	}
	return x
}

// pass counts a connection that both the active policies and the shadows allow. It counts as early if its workload was
// seen starting less than startPhase before, and otherwise as steady.
func (e *evidence) pass(r *comparison) {
	p := e.phases[r.service]
	if p == nil {
		if len(e.phases) >= maxPhases {
			return
		}
		p = &store.ServicePhase{Service: r.service}
		e.phases[r.service] = p
	}
	if r.startSeen && !r.since.Before(e.Since) {
		p.Start = true
	}
	if r.startSeen && r.time.Sub(r.since) < startPhase {
		p.Early += r.count
	} else {
		p.Steady += r.count
	}
}

// trackedEdge is a stored edge with the state of its alerts.
type trackedEdge struct {
	store.ShadowEdge
	alerted    time.Time // time of the last alert
	sinceAlert uint64    // connections since then
}
