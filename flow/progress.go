package flow

import (
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
)

// Thresholds for readiness. TestReady checks them against graphs whose true edges are known.
const (
	// maxRareUses is the maximum number of uses of an edge that counts as rare.
	maxRareUses = 3
	// minObserved is the minimum observation time, because a service behaves differently while it starts.
	minObserved = 2 * startupPeriod
	// QuietEnough is the time without a new edge after which a service is ready however little traffic it has.
	// It covers a weekly cycle.
	QuietEnough = 8 * 24 * time.Hour
	// idleUse is how long a connection must stay open to count as one more use of its edge.
	idleUse = time.Minute
	// enoughRuns is the number of runs with the same edges after which a job is ready.
	enoughRuns = 3
)

// Progress describes how completely the traffic of a service has been observed.
type Progress struct {
	Service   identity.Service // zero for the total of all services
	Since     time.Time        // when it was first seen
	LastNew   time.Time        // when its newest edge was first seen
	Edges     int
	Once      int    // number of edges that were used only once
	Calls     uint64 // number of connections, except for node probes and DNS, which are always allowed
	Runs      int    // number of its workloads that are recorded in the edges
	StartSeen bool   // the start of a workload was observed, or the service has no running workload and no outgoing edge
	Held      int    // edges that wait for a decision
	// Unseen is an upper bound on the share of traffic that uses edges not seen yet. It is based on the Good-Turing
	// estimate, the share of traffic on edges seen once. Rare edges have all frequencies (as in Fisher's logarithmic
	// series), so edges seen two or three times, and those first seen in the second half of the period, also
	// contribute.
	//
	// Source: I. J. Good, The population frequencies of species and the estimation of population parameters, Biometrika
	// 40 (1953), 237-264.
	Unseen float64

	EnoughTraffic bool // Unseen is at most 1%, a job repeats its edges, or no edge is new for eight days
	Ready         bool // EnoughTraffic and StartSeen
}

// ProgressOf returns the learning progress of all services together, and of each one, sorted. started has an entry for
// each running service, which is true if one of its workloads was observed from its first packet.
func ProgressOf(edges []Edge, started map[identity.Service]bool, now time.Time) (all Progress, each []Progress) {
	total := &sample{}
	samples := map[identity.Service]*sample{}
	total.StartSeen = true
	for _, e := range usedEdges(edges) {
		total.add(e, now, false)
		for _, end := range slices.Compact([]End{e.Client, e.Server}) {
			if end.Kind != identity.Pod {
				continue
			}
			s := samples[end.Service]
			if s == nil {
				s = &sample{}
				s.Service = end.Service
				samples[end.Service] = s
			}
			s.add(e, now, end == e.Server)
			s.noteEnd(e, end)
		}
	}
	for _, s := range samples {
		fromStart, running := started[s.Service]
		noStartToSee := !running && !s.isClient
		s.StartSeen = s.started || fromStart || noStartToSee
		s.repeats = !running && s.isClient && !s.varies
		each = append(each, s.finish(now))
		total.StartSeen = total.StartSeen && s.StartSeen
	}
	slices.SortFunc(each, func(a, b Progress) int { return compareServices(a.Service, b.Service) })
	return total.finish(now), each
}

// usedEdges returns the edges that had traffic. Those that differ only in a node become one, as they do in a policy, so
// that a new node adds no edge.
func usedEdges(edges []Edge) (out []*Edge) {
	withNodes := map[Key]*Edge{}
	for i := range edges {
		e := &edges[i]
		switch key := e.AnyNode(); {
		case e.Unanswered() || e.Count()+e.WouldDeny() == 0:
		case key == e.Key:
			out = append(out, e)
		default:
			if withNodes[key] == nil {
				withNodes[key] = &Edge{Key: key}
				out = append(out, withNodes[key])
			}
			withNodes[key].merge(e, Limits{}.withDefaults())
		}
	}
	return out
}

// sample accumulates a Progress.
type sample struct {
	Progress
	uses      uint64              // connections, and exchanges on long-lived ones
	rare      [maxRareUses]weight // connections per use of the edges that were used once, twice, and so on
	firstUses []firstUse          // one entry for each edge that contributes to Unseen
	runs      map[Member]bool

	isClient bool // the service has outgoing edges
	started  bool // it used one of them while starting
	varies   bool // the service is a server, or has an edge that was used by fewer than enoughRuns runs
	repeats  bool // the service is a job that is not running now, and whose runs all used the same edges
}

// weight holds the sum, and the sum of squares, of the edges' connections per use.
type weight struct{ sum, squares float64 }

func (w *weight) add(calls float64) {
	w.sum += calls
	w.squares += calls * calls
}

// upperBound returns the sum plus z standard deviations.
func (w weight) upperBound(z float64) float64 { return w.sum + z*math.Sqrt(w.squares+1) }

// firstUse has the time at which an edge was first seen, and its connections per use.
type firstUse struct {
	first time.Time
	calls float64
}

// add counts an edge. serves is true if the sample's service is the server of the edge. DNS connections count only for the
// resolver, because its clients need no rule for them.
func (s *sample) add(e *Edge, now time.Time, serves bool) {
	if e.First.After(minValidTime) && !e.First.After(now) { // ignore times from a wrong clock
		if s.Since.IsZero() || e.First.Before(s.Since) {
			s.Since = e.First
		}
		s.LastNew = ordered.Later(s.LastNew, e.First)
	}
	s.Edges++
	if e.Waits() {
		s.Held++
	}
	calls := e.Count() + e.WouldDeny()
	dnsQuery := e.Port == 53 && !serves
	if e.Client.Kind == identity.Node || dnsQuery {
		return
	}
	s.Calls += calls
	times := e.times()
	if e.Activity > 0 { // a connection pool opens its connections once and keeps using them
		open := uint64(max(e.Last.Sub(e.First), 0))
		calls = max(calls, e.Activity, open/uint64(idleUse))
		times = max(times, min(calls, open/uint64(useInterval)))
	}
	s.uses += calls
	if times == 1 {
		s.Once++
	}
	if e.Early && times == 1 {
		return // an edge that is used only at startup does not affect Unseen, because readiness requires StartSeen anyway
	}
	callsPerUse := 1.0
	if times <= maxRareUses {
		callsPerUse = float64(calls) / float64(times)
		s.rare[times-1].add(callsPerUse)
	}
	s.firstUses = append(s.firstUses, firstUse{first: e.First, calls: callsPerUse})
}

// times returns the number of intervals in which an edge was used, at most maxRareUses+1. For edges of earlier versions it
// falls back to the number of connections.
func (e *Edge) times() uint64 {
	if n := uint64(len(e.Times)); n > 0 {
		return n
	}
	return min(maxRareUses+1, max(1, e.Count()+e.WouldDeny()))
}

// noteEnd records the workloads of the service at one end of an edge, and whether it is a client or
// a server.
func (s *sample) noteEnd(e *Edge, end End) {
	list := e.Servers
	if end == e.Client {
		list = e.Clients
		if e.Count() > 0 && e.Port != 53 {
			s.isClient = true
		}
		s.started = s.started || e.Early
	}
	repeatedCall := end == e.Client && len(e.Clients.Items) >= enoughRuns && e.times() >= enoughRuns
	if e.Client.Kind != identity.Node && !repeatedCall {
		s.varies = true
	}
	if s.runs == nil {
		s.runs = map[Member]bool{}
	}
	for _, member := range list.Items {
		s.runs[member.What] = true
	}
}

func (s *sample) finish(now time.Time) Progress {
	s.Runs = len(s.runs)
	s.Unseen = 1
	if s.uses > 0 {
		s.Unseen = min(1, s.unseen(now)/float64(s.uses))
	}
	settled := s.Unseen <= threshold.MaxUnseen || s.repeats || now.Sub(s.LastNew) >= QuietEnough
	observedLongEnough := !s.Since.IsZero() && now.Sub(s.Since) >= minObserved
	s.EnoughTraffic = settled && observedLongEnough
	s.Ready = s.EnoughTraffic && s.StartSeen
	return s.Progress
}

// unseen returns an upper bound on the number of calls that used an edge not known before.
func (s *sample) unseen(now time.Time) float64 {
	var rare, late weight
	// In a logarithmic series, edges with n uses are 1/n as common as those with one. Dividing the weight of all rare edges
	// by 1 + 1/2 + 1/3 therefore gives a second estimate of the weight of the edges with one use.
	harmonicSum := 0.0
	for i, w := range s.rare {
		rare.sum += w.sum
		rare.squares += w.squares
		harmonicSum += 1 / float64(i+1)
	}
	half := s.Since.Add(now.Sub(s.Since) / 2)
	for _, f := range s.firstUses {
		if f.first.After(half) {
			late.add(f.calls)
		}
	}
	fromSingleUses := s.rare[0].upperBound(1.5)
	fromRareUses := rare.upperBound(2) / harmonicSum
	fromSecondHalf := 2 * late.upperBound(0.5)
	return max(fromSingleUses, fromRareUses, fromSecondHalf)
}
