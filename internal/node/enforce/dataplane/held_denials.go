package dataplane

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/helddenial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The pause between two surveys is the age of the newest denial, within these limits. The status reports the denials
// that are older than the longest.
const (
	minSurveyPause = 100 * time.Millisecond
	maxSurveyPause = 3 * time.Second
)

// heldDenials is the part of package helddenial that the workloads of a node share.
type heldDenials struct {
	added  chan struct{} // size 1: a workload holds denials
	survey atomic.Pointer[helddenial.Survey]

	// These are set before any goroutine starts.
	startState *state.State                   // as the previous daemon left it; nil once the workloads are restored
	stored     map[string][]helddenial.Denial // by workload; routineHeldDenials owns it
}

// readHeldDenials notes where the previous daemon ended. Call it before the changes of other nodes are applied.
func (dp *Manager) readHeldDenials() {
	dp.held.startState = dp.desired.Snapshot()
	if err := store.ReadValue(dp.store, store.HeldDenials, &dp.held.stored); err != nil {
		dp.log.Warn("held denials lost", "err", err)
	}
}

// withHeldDenials returns the sides of a workload with the denials that their other ends have not taken over yet.
func (w *workload) withHeldDenials(f *facts, sides policy.Sides) policy.Sides {
	s := f.state.At(f.view)
	sides = w.held.Sides(s, f.me, sides, w.dp.released(s))
	if w.held.Holding() {
		routine.Wake(w.dp.held.added)
	}
	return sides
}

// released returns a function that reports whether a denial is no longer needed in a state.
func (dp *Manager) released(s *state.State) func(helddenial.Denial) bool {
	survey, digest := dp.held.survey.Load(), state.Digest{}
	return func(d helddenial.Denial) bool {
		return dp.enforces(d.Peer, s.SetOf(d.Peer.ID)) || survey.Releases(s, d, digest)
	}
}

// routineHeldDenials queries the nodes of the peers while any workload holds a denial, until ctx ends.
func (dp *Manager) routineHeldDenials(ctx context.Context) error {
	for {
		pause, holding := dp.surveyPeers(ctx)
		if holding && !routine.Sleep(ctx, pause) || !holding && !routine.Wait(ctx, dp.held.added) {
			return nil
		}
	}
}

// surveyPeers stores the held denials, and schedules the workloads that can release some. It returns the time until the
// next survey, if there are any.
func (dp *Manager) surveyPeers(ctx context.Context) (pause time.Duration, holding bool) {
	survey := &helddenial.Survey{Asked: time.Now()}
	view := dp.index.View()
	nodes, overdue, remote := map[string]bool{}, map[string]bool{}, map[string][]helddenial.Denial{}
	pause = maxSurveyPause
	for _, w := range dp.all() {
		for _, d := range w.held.Held() {
			node := state.NodeOf(view, d.Peer)
			nodes[node], pause = true, min(pause, d.Age())
			if d.Age() > maxSurveyPause {
				overdue[node] = true
			}
			if node != view.Node {
				remote[w.id] = append(remote[w.id], d)
			}
		}
	}
	dp.storeHeldDenials(remote)
	dp.health.WarnIf("held denials", len(overdue) > 0, "a change moved denials to workloads on %s, whose rules are not confirmed; "+
		"this node keeps denying those calls until they are", count.List(slices.Sorted(maps.Keys(overdue)), 3))
	if len(nodes) == 0 {
		return 0, false
	}

	survey.Reports = dp.hooks.Reports(ctx, func(node string) bool { return nodes[node] })
	dp.held.survey.Store(survey)
	released := dp.released(dp.desired.Snapshot().At(view))
	for _, w := range dp.all() {
		if slices.ContainsFunc(w.held.Held(), released) {
			w.schedule("held denials")
		}
	}
	return max(pause, minSurveyPause), true
}

// storeHeldDenials lets the denials outlast a restart of this daemon.
func (dp *Manager) storeHeldDenials(byWorkload map[string][]helddenial.Denial) {
	if len(byWorkload)+len(dp.held.stored) == 0 || reflect.DeepEqual(byWorkload, dp.held.stored) {
		return
	}
	if err := store.PutValue(dp.store, store.HeldDenials, byWorkload); err != nil {
		dp.log.Warn("held denials not stored", "err", err)
	}
	dp.held.stored = byWorkload
}
