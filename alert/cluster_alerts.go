package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Nodes tell each other of their alerts, so that one cause is one message in the whole cluster and each node can
// list all. Two that see the same at the same time agree by their names: the first one tells, the other
// waits for it for a moment. What is high or worse each node tells by itself: so no member can keep it quiet.

const (
	// maxShared bounds the alerts that one node tells the others, those that were seen last, and
	// maxSharedEdges the connections of each: some 4 KiB.
	maxShared      = 64
	maxSharedEdges = 16
	// maxHeard bounds the alerts of all other nodes together.
	maxHeard = 4096
	// claimed is how long one node waits for another one that is about to tell the same.
	claimed = 3 * time.Second
	// toldAgain is how old what others know of an alert may be while it goes on.
	toldAgain = 10 * time.Minute
)

// Shared is an alert as a node tells it to others.
type Shared struct {
	Record
	Waits bool        `json:"waits,omitempty"` // it is about to be sent
	By    [][3]uint64 `json:"by,omitempty"`    // counts of its edges, by the end that reported

	Evidence map[string]float64 `json:"evidence,omitempty"` // that its clients scan, by workload or address: see ScanTest
}

// heard is what another node told.
type heard struct {
	Shared
	at time.Time
}

// toldOthers is what other nodes know of an alert.
type toldOthers struct {
	count        uint64
	edges        int
	passed       int // of them, that policies and modes let pass by now
	waits        bool
	severity     Severity
	last, sent   time.Time
	acked, muted time.Time
	responses    int
	with         string
	grown        int
	frames       int
}

func toldOf(r *folded) toldOthers {
	a, passed := &r.Alert, 0
	for _, e := range a.Details.Edges {
		if !e.Passed.IsZero() {
			passed++
		}
	}
	return toldOthers{a.Count, len(a.Details.Edges), passed, !r.due.IsZero(), a.Severity, a.Last, r.Sent, a.Details.Acked, a.Details.Muted, len(a.Details.Responses), r.With, r.grown, len(a.Details.Frames)}
}

// worth says whether an alert is worth telling again: counts change all the time.
func (t toldOthers) worth(now toldOthers) bool {
	if now.count >= 2*t.count || now.last.Sub(t.last) >= toldAgain {
		return true
	}
	now.count, now.last = t.count, t.last
	return now != t
}

// HasNews signals when News may have something; at first it may without a signal.
func (f *Folder) HasNews() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.defaultsLocked()
	return f.news
}

func (f *Folder) staleLocked() {
	f.stale = true
	select {
	case f.news <- struct{}{}:
	default:
	}
}

// News returns what other nodes are to know that changed since it was last called, and the keys of what they are to
// forget.
func (f *Folder) News() (changed []Shared, gone []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.defaultsLocked()
	if !f.stale {
		return nil, nil
	}
	f.stale = false
	now := f.Now()
	var list []*folded
	for _, r := range f.folded {
		if now.Sub(r.Alert.Last) < f.Quiet {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b *folded) int { return byLast(b.Alert, a.Alert) })
	keep := map[string]bool{}
	for _, r := range list[:min(len(list), maxShared)] {
		keep[r.Key] = true
		was, known := f.told[r.Key]
		if is := toldOf(r); !known || was.worth(is) {
			f.told[r.Key] = is
			changed = append(changed, r.shared())
		}
	}
	for key := range f.told {
		if !keep[key] {
			delete(f.told, key)
			gone = append(gone, key)
		}
	}
	return changed, gone
}

// shared leaves out what others can say by themselves, and what is too long.
func (r *folded) shared() Shared {
	s := Shared{Record: r.Record, Waits: !r.due.IsZero(), Evidence: maps.Clone(r.evidence)}
	s.Alert = s.Alert.copied()
	d := s.Alert.Details
	if more := len(d.Edges) - maxSharedEdges; more > 0 {
		d.Edges, d.More, s.Edges = d.Edges[:maxSharedEdges], d.More+more, min(s.Edges, maxSharedEdges)
	}
	for i := range d.Edges {
		d.Edges[i].Reason = ""
		s.By = append(s.By, d.Edges[i].by)
	}
	return s
}

// Hear takes what another node tells of one of its alerts; nil: it does so no more.
func (f *Folder) Hear(node, key string, s *Shared) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.defaultsLocked()
	if s == nil || s.Alert.Details == nil || s.Alert.Client.Service == "" || len(s.Alert.Details.Edges) > maxEdges || len(s.Alert.Details.Frames) > maxFrames {
		if delete(f.heard[key], node); len(f.heard[key]) == 0 {
			delete(f.heard, key)
		}
		return
	}
	if f.heard[key] == nil {
		if len(f.heard) >= maxHeard {
			return
		}
		f.heard[key] = map[string]*heard{}
	}
	h := &heard{*s, f.Now()}
	a := &h.Alert
	a.Node, a.ID, a.Reason, a.Advice = node, a.ownID(), quote.Text(a.Reason), quote.Text(a.Advice)
	for i := range a.Details.Edges {
		if e := &a.Details.Edges[i]; i < len(s.By) {
			e.by = s.By[i]
		} else {
			e.by[0] = e.Count
		}
	}
	f.heard[key][node] = h
	if r := f.folded[key]; r != nil {
		r.followMarks(a.Details)
	}
}

// followMarks takes over that somebody took notice of an alert on another node, or muted it.
func (r *folded) followMarks(d *Details) {
	if d.Acked.After(r.Alert.Details.Acked) {
		r.ack(d.Acked)
	}
	if d.Muted.After(r.Alert.Details.Muted) {
		r.Alert.Details.Muted, r.due, r.dirty = d.Muted, time.Time{}, true
	}
}

// yieldLocked says that what is due is not to be sent now, since another node tells of it, or is about to.
func (f *Folder) yieldLocked(r *folded, now time.Time) bool {
	if r.Alert.Severity.AtLeast(High) {
		return false
	}
	edges := r.Alert.Details.Edges
	covered := make([]bool, len(edges))
	told, times, with, wait := false, 0, r.With, time.Time{}
	for node, h := range f.heard[r.Key] {
		if h.Waits && node < f.Node {
			wait = later(wait, h.at.Add(claimed))
		}
		if h.Sent.IsZero() || r.Alert.Severity.rank() > h.Worst.rank() || r.Alert.Last.Sub(h.Alert.Last) >= f.Quiet || h.Sent.Before(r.again) {
			continue
		}
		told, times, with = true, max(times, h.Times), cmp.Or(with, h.With)
		for i, e := range edges {
			covered[i] = covered[i] || slices.ContainsFunc(h.Alert.Details.Edges[:min(h.Edges, len(h.Alert.Details.Edges))], e.same)
		}
	}
	all := !slices.Contains(covered, false)
	switch {
	case told && (all || r.Sent.IsZero()):
		r.Sent, r.Worst, r.Times, r.due, r.again, r.dirty = now, r.Alert.Severity, max(r.Times, times, 1), time.Time{}, time.Time{}, true
		f.staleLocked()
		r.With = with
		if r.Edges = len(edges); !all { // what is missing is told with what else is added
			r.Edges--
			r.plan(now, f)
		}
		return true
	case wait.After(now):
		r.due = wait
		return true
	}
	return false
}

// takeEdgesLocked adds to an alert what was told with it of other nodes' connections, so that they know that it was.
func (f *Folder) takeEdgesLocked(r *folded) {
	if !r.Alert.connection() {
		return
	}
	for _, h := range f.heard[r.Key] {
		for _, e := range h.Alert.Details.Edges {
			if d := r.Alert.Details; !slices.ContainsFunc(d.Edges, e.same) && len(d.Edges) < maxEdges {
				e.Count, e.by = 0, [3]uint64{}
				d.Edges = append(d.Edges, e)
			}
		}
	}
}
