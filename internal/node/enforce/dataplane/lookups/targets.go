package lookups

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxTargetLabels limits the labels of all targets of a workload, and thus the size of their automaton.
const maxTargetLabels = 4096

// targets are the names that a workload may look up only because an allowed name leads to them.
type targets struct {
	origins  map[string]string     // the allowed name of each
	version  uint64                // of the aliases from which they were computed
	current  bool                  // they were computed for the current rules
	filtered []string              // those that the latest filter has, sorted
	matcher  *ruleset.QueryMatcher // for filtered

	// busyUntil limits the share of its time that the workload spends on reloading them; see [Watcher.FollowAliases].
	busyUntil time.Time
	stalled   time.Time // when a response last gave up waiting for them
}

// targetsLocked returns the targets of the allowed names, each with such a name. Callers must not modify the result.
func (w *Watcher) targetsLocked() map[string]string {
	t, version := &w.targets, w.aliases.Version()
	if t.current && t.version == version {
		return t.origins
	}
	t.origins, t.version, t.current = nil, version, true
	if list := filteredList(w.rules); list.Restricted() && w.rules.Mode != policy.Learn {
		list.Suspended = ""
		t.origins = w.aliases.Targets(func(name string) bool {
			allowed, _ := list.Decide(name)
			return allowed
		})
	}

	labels := 0
	for _, name := range slices.Sorted(maps.Keys(t.origins)) {
		labels += strings.Count(name, ".") + 1
		if labels > maxTargetLabels {
			delete(t.origins, name)
		}
	}
	return t.origins
}

// Targets returns the names that pass the filter because an allowed name leads to them, each with that name.
func (w *Watcher) Targets() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.targetsLocked())
}

// aliasMatcher returns the matcher of the targets for a new filter.
func (w *Watcher) aliasMatcher() *ruleset.QueryMatcher {
	w.mu.Lock()
	names := slices.Sorted(maps.Keys(w.targetsLocked()))
	w.mu.Unlock()
	matcher, err := ruleset.NewAliasMatcher(names)
	if err != nil { // the limits rule this out, and it must not end the restriction
		w.scope.Log().Error("aliases not allowed", "err", err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if matcher != w.targets.matcher {
		w.changed = w.scope.Now()
	}
	w.targets.filtered, w.targets.matcher = names, matcher
	return matcher
}

// outdated reports whether the active filter needs other targets.
func (w *Watcher) outdated() bool {
	active := w.scope.Spec().Queries
	if active.Allowed == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return active.Aliases != w.targets.matcher || !slices.Equal(slices.Sorted(maps.Keys(w.targetsLocked())), w.targets.filtered)
}

// A workload may spend one part in reloadShare of its time on new targets, after a first reloadBurst.
const (
	reloadShare = 10
	reloadBurst = 3 * time.Second
)

// stallPause is how long responses do not wait after one has given up. They are read in order, so their waits would add up.
const stallPause = 5 * time.Second

// FollowAliases calls reload if the filter lacks a target. reload returns false if it gave up waiting. If the workload
// has received too many new targets, they are left to the next poll instead, so that they delay no responses.
func (w *Watcher) FollowAliases(reload func() bool) {
	began := time.Now()
	w.mu.Lock()
	exhausted := w.targets.busyUntil.Sub(began) > reloadShare*reloadBurst
	stalled := began.Sub(w.targets.stalled) < stallPause
	w.mu.Unlock()
	if exhausted || !w.outdated() {
		return
	}
	if stalled {
		w.owner.Reconcile()
		return
	}

	finished := reload()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.targets.busyUntil = ordered.Later(w.targets.busyUntil, began).Add(reloadShare * time.Since(began))
	if !finished {
		w.targets.stalled = time.Now()
	}
}
