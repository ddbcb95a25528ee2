package record

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxGaps is the number of unwritten gaps from which further ones are widened to the whole node and joined.
	maxGaps = 512
	// minClockStep is the smallest step of the clock that is a gap.
	minClockStep = 2 * time.Second
	// sameGap is the distance within which similar gaps are joined.
	sameGap = time.Minute
)

// gapOf limits a gap to a workload, if that is not nil.
func gapOf(w *identity.Workload, g api.Gap) api.Gap {
	if w != nil {
		g.Workload, g.Service = state.RulesKey(w), w.Service.String()
	}
	return g
}

func (r *Recorder) addGap(g api.Gap) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addGapLocked(g)
}

// addGapLocked queues a gap, or extends a similar one that is near in time.
func (r *Recorder) addGapLocked(g api.Gap) {
	g.Node = r.env.Config.Node
	g.Time, g.Last = stamp(ordered.Earlier(g.Time, g.Last)), stamp(ordered.Later(g.Time, g.Last))
	full := len(r.gaps) >= maxGaps
	if full {
		g.Workload, g.Service = "", ""
	}

	for i, old := range slices.Backward(r.gaps) {
		near := g.Affects != "" && g.Time.Sub(old.Last) < sameGap && old.Time.Sub(g.Last) < sameGap
		if history.CompareGaps(old, g) == 0 && (near || full) {
			r.gaps[i] = history.JoinGaps(old, g)
			return
		}
	}
	r.gaps = append(r.gaps, g)
}

// clock notices steps of the wall clock.
type clock struct {
	last  time.Time     // with its monotonic reading
	ahead time.Duration // the sum of the steps
}

// followClockLocked returns the time. After a step, it ends the periods by the old clock and begins them by the new one.
func (r *Recorder) followClockLocked() time.Time {
	reading, last := r.env.Now(), r.clock.last
	r.clock.last = reading
	now := stamp(reading)
	expected := stamp(last.Add(max(reading.Sub(last), 0)))
	if last.IsZero() || now.Sub(expected).Abs() < minClockStep {
		return now
	}

	r.clock.ahead += now.Sub(expected)
	r.addGapLocked(api.Gap{Time: expected, Last: now, Reason: api.GapClock})
	for _, w := range r.workloads {
		r.endPeriodLocked(w, expected)
		w.period.Time, w.checked, w.listed = now, now, now
		w.active.since, w.previous = now, rules{}
		w.active.version++
	}
	return now
}
