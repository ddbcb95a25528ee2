package flow

import (
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// What we chose; TestReady holds the figures against graphs whose truth is known.
const (
	// enough is how much of a service's traffic may still be on edges that nobody has seen.
	enough = 0.01
	// fewTimes is up to how many times an edge was seen that says something of those not seen yet.
	fewTimes = 3
	// leastWatched is how long a service is watched at least: what it does when it starts says nothing of
	// what it does later.
	leastWatched = 2 * starting
	// QuietEnough is the time without a new edge after which a service is ready however little traffic it has.
	// It covers a weekly cycle.
	QuietEnough = 8 * 24 * time.Hour
	// idleUse is the time for which an open connection counts as one use of its edge.
	idleUse = time.Minute
	// enoughRuns is the number of runs with the same edges after which a job is ready.
	enoughRuns = 3
)

// Progress is how much of what a service does was seen.
type Progress struct {
	Service   identity.Service // the zero value for all together
	Since     time.Time        // first sight of it
	LastNew   time.Time        // first sight of its latest edge
	Edges     int
	Once      int    // edges seen one time only
	Calls     uint64 // connections; without those that are always allowed: probes of the node, and DNS
	Runs      int    // workloads of it that were seen, as far as they are remembered
	StartSeen bool   // one of them was seen starting, or none runs and it calls nobody
	Held      int    // edges that wait for a decision
	// Unseen is the part of the traffic that goes over edges not seen yet, at most: an upper bound of the
	// estimate of Good and Turing, which is the part of traffic on edges seen once. Rare edges come in all
	// frequencies (as in Fisher's logarithmic series), so those seen two or three times lend it weight, and so
	// do those that are new in the latter half of the time.
	//
	// Source: I. J. Good, The population frequencies of species and the estimation of population parameters,
	// Biometrika 40 (1953), 237-264.
	Unseen float64
	Ready  bool // a start was seen, and Unseen is at most one percent, a job repeats itself, or no edge is new for eight days
}

// ProgressOf tells how far learning has come: of all services together, and of each, sorted. started has an
// entry for each running service: whether one of its workloads was observed from its first packet.
func ProgressOf(edges []Edge, started map[identity.Service]bool, now time.Time) (all Progress, each []Progress) {
	total, of := &sample{}, map[identity.Service]*sample{}
	total.StartSeen = true
	for i := range edges {
		e := &edges[i]
		if e.Unanswered() || e.Count()+e.WouldDeny() == 0 {
			continue
		}
		total.add(e, now, false)
		for _, end := range slices.Compact([]End{e.Client, e.Server}) {
			if end.Kind != identity.Pod {
				continue
			}
			s := of[end.Service]
			if s == nil {
				s = &sample{}
				s.Service = end.Service
				of[end.Service] = s
			}
			s.add(e, now, end == e.Server)
			s.met(e, end)
		}
	}
	for _, s := range of {
		fromStart, running := started[s.Service]
		s.StartSeen = s.started || fromStart || !running && !s.calls
		s.repeats = !running && s.calls && !s.varies
		each = append(each, s.finish(now))
		total.StartSeen = total.StartSeen && s.StartSeen
	}
	slices.SortFunc(each, func(a, b Progress) int {
		return End{Kind: identity.Pod, Service: a.Service}.Compare(End{Kind: identity.Pod, Service: b.Service})
	})
	return total.finish(now), each
}

// sample is a Progress while it is counted.
type sample struct {
	Progress
	uses  uint64           // connections, and exchanges on long-lived ones
	few   [fewTimes]weight // edges seen once, twice, …
	fresh []fresh
	runs  map[Member]bool

	calls, started bool // others, at all and when it started
	varies         bool // it serves, or has an edge that fewer than enoughRuns runs used
	repeats        bool // it is a job between runs, and does not vary
}

// weight sums edges by how many connections each of their times has.
type weight struct{ sum, squares float64 }

func (w *weight) add(calls float64) { w.sum, w.squares = w.sum+calls, w.squares+calls*calls }

// bound is the sum, and z times what it may be off by chance.
func (w weight) bound(z float64) float64 { return w.sum + z*math.Sqrt(w.squares+1) }

type fresh struct {
	first time.Time
	calls float64
}

// add counts an edge. A resolver's work is to answer for names, which nobody else needs policy for.
func (s *sample) add(e *Edge, now time.Time, serves bool) {
	if e.First.After(unset) && !e.First.After(now) { // else a clock was wrong
		if s.Since.IsZero() || e.First.Before(s.Since) {
			s.Since = e.First
		}
		if e.First.After(s.LastNew) {
			s.LastNew = e.First
		}
	}
	s.Edges++
	if e.Waits() {
		s.Held++
	}
	calls := e.Count() + e.WouldDeny()
	if e.Client.Kind == identity.Node || e.Port == 53 && !serves {
		return
	}
	s.Calls += calls
	times := e.times()
	if e.Activity > 0 { // a pool opens its connections once, and uses them all the time
		open := uint64(max(e.Last.Sub(e.First), 0))
		calls = max(calls, e.Activity, open/uint64(idleUse))
		times = max(times, min(calls, open/uint64(occasion)))
	}
	s.uses += calls
	if times == 1 {
		s.Once++
	}
	if e.Early && times == 1 {
		return // it belongs to starts, which are seen or not
	}
	each := 1.0
	if times <= fewTimes {
		each = float64(calls) / float64(times)
		s.few[times-1].add(each)
	}
	s.fresh = append(s.fresh, fresh{e.First, each})
}

// times is how often an edge was seen, fewTimes+1 for more; what an earlier version stored did not say.
func (e *Edge) times() uint64 {
	if n := uint64(len(e.Times)); n > 0 {
		return n
	}
	return min(fewTimes+1, max(1, e.Count()+e.WouldDeny()))
}

// met remembers workloads of the service.
func (s *sample) met(e *Edge, end End) {
	list := e.Servers
	if end == e.Client {
		list = e.Clients
		s.calls = s.calls || e.Count() > 0 && e.Port != 53
		s.started = s.started || e.Early
	}
	if e.Client.Kind != identity.Node && (end != e.Client || len(e.Clients.Items) < enoughRuns || e.times() < enoughRuns) {
		s.varies = true
	}
	if s.runs == nil {
		s.runs = map[Member]bool{}
	}
	for _, it := range list.Items {
		s.runs[it.What] = true
	}
}

func (s *sample) finish(now time.Time) Progress {
	s.Runs = len(s.runs)
	s.Unseen = 1
	if s.uses > 0 {
		s.Unseen = min(1, s.unseen(now)/float64(s.uses))
	}
	s.Ready = (s.Unseen <= enough || s.repeats || now.Sub(s.LastNew) >= QuietEnough) && s.StartSeen && !s.Since.IsZero() && now.Sub(s.Since) >= leastWatched
	return s.Progress
}

// unseen is how many of the calls went, at most, over edges that were not known when they came.
func (s *sample) unseen(now time.Time) float64 {
	var few, late weight
	parts := 0.0
	for i, w := range s.few {
		few.sum, few.squares = few.sum+w.sum, few.squares+w.squares
		parts += 1 / float64(i+1)
	}
	half := s.Since.Add(now.Sub(s.Since) / 2)
	for _, f := range s.fresh {
		if f.first.After(half) {
			late.add(f.calls)
		}
	}
	return max(s.few[0].bound(1.5), few.bound(2)/parts, 2*late.bound(0.5))
}
