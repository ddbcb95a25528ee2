package cluster

import (
	"maps"
	"sync"
	"time"
)

// absences tracks the known nodes that are not live members.
type absences struct {
	mu     sync.Mutex
	byNode map[string]absence
}

type absence struct {
	missed  time.Time // when the node was first missed, if its time of death is unknown
	removed time.Time // since when it counts as removed; zero while it is only missing
	expired bool      // it was removed, or missing for longer than cluster.grace, so its endpoints are ignored
	thinned bool      // some of its endpoints are withdrawn, because Kubernetes has deleted their pods
}

func newAbsences() *absences { return &absences{byNode: map[string]absence{}} }

// update edits the absence of a node, and returns it as it was before.
func (a *absences) update(node string, edit func(*absence)) (before absence) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before = a.byNode[node]
	after := before
	edit(&after)
	a.byNode[node] = after
	return before
}

func (a *absences) of(node string) absence {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byNode[node]
}

// since returns when a node stopped being alive. If that is unknown, the first call records now as that time.
func (a *absences) since(node string, died, now time.Time) time.Time {
	if !died.IsZero() {
		return died
	}
	a.update(node, func(x *absence) {
		if x.missed.IsZero() {
			x.missed = now
		}
	})
	return a.of(node).missed
}

// setRemoved records whether a node counts as removed.
func (a *absences) setRemoved(node string, removed bool, now time.Time) {
	a.update(node, func(x *absence) {
		if !removed {
			x.removed = time.Time{}
		} else if x.removed.IsZero() {
			x.removed = now
		}
	})
}

// end records that a node is alive, and reports whether any of its endpoints were withdrawn.
func (a *absences) end(node string) (withdrawn bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	x := a.byNode[node]
	delete(a.byNode, node)
	return x.expired || x.thinned
}

// keepOnly drops the nodes that are no longer known.
func (a *absences) keepOnly(known map[string]time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.byNode, func(node string, _ absence) bool {
		_, isKnown := known[node]
		return !isKnown
	})
}

func (a *absences) isExpired(node string) bool { return a.of(node).expired }

func (a *absences) isRemoved(node string) bool { return !a.of(node).removed.IsZero() }
