package cluster

import (
	"sync"
	"time"
)

// absences tracks the nodes that have published endpoints and are not live members.
type absences struct {
	mu      sync.Mutex
	missed  map[string]time.Time // when each node was first missed, if its time of death is unknown
	expired map[string]bool      // absent for longer than the grace period, so their endpoints are ignored
}

func newAbsences() *absences {
	return &absences{missed: map[string]time.Time{}, expired: map[string]bool{}}
}

// since returns when a node stopped being alive. If that is unknown, the first call records now as that time.
func (a *absences) since(node string, died, now time.Time) time.Time {
	if !died.IsZero() {
		return died
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.missed[node].IsZero() {
		a.missed[node] = now
	}
	return a.missed[node]
}

// expire records that the grace period of a node has passed.
func (a *absences) expire(node string) (wasExpired bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	wasExpired = a.expired[node]
	a.expired[node] = true
	return wasExpired
}

// end records that a node is alive.
func (a *absences) end(node string) (wasExpired bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	wasExpired = a.expired[node]
	delete(a.expired, node)
	delete(a.missed, node)
	return wasExpired
}

func (a *absences) isExpired(node string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.expired[node]
}
