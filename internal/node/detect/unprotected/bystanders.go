package unprotected

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// An undo restores a default deny or a mode for every service that it selects, also for those that its alert does not name.
// These may be stopped, not yet due, or in another alert. Their permissions must return too, or their calls would break.

// bystanders returns the losses of other services that share a cause with some findings, or that run and were hit in the same
// namespace at about that time. Each has only the causes from that time.
func (w *Watcher) bystanders(ctx context.Context, s *state.State, group []finding) (list []finding) {
	isNamed := map[subject]bool{}
	causes := map[uint64]cause{}
	namespaces := map[string]bool{}
	for _, f := range group {
		isNamed[f.subject], namespaces[f.Namespace] = true, true
		for _, c := range f.causes {
			causes[c.serial] = c
		}
	}
	isShared := func(c cause) bool {
		_, found := causes[c.serial]
		return found
	}
	isNear := func(c cause) bool {
		for _, other := range causes {
			if other.at.Sub(c.at).Abs() < sameCause {
				return true
			}
		}
		return false
	}

	var others []subject
	for sub, l := range w.lapses {
		if !isNamed[sub] && sub.quarantine == "" && slices.ContainsFunc(l.causes, isNear) {
			others = append(others, sub)
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.SortFunc(others, compareSubjects)

	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	running, read, current := w.running(s, nil), journals{}, newComparison(s.View, s.Policies.Set)
	for _, sub := range others {
		f := w.compare(s, sub, running)
		_, f.causes = w.lapses[sub].causesOf(f.lost)
		f.causes = slices.DeleteFunc(f.causes, func(c cause) bool { return !isNear(c) })
		isNeighbor := len(f.causes) > 0 && namespaces[sub.Namespace] && len(running[sub]) > 0
		if isNeighbor || slices.ContainsFunc(f.causes, isShared) {
			f.began, f.isBystander = f.causes[0].at, true
			w.readCommands(ctx, read, sub, current) // no check does so for a stopped service
			list = append(list, f)
		}
	}
	return list
}
