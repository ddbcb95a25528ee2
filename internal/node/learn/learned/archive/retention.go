package archive

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// retention is how long an unused edge is kept. It covers a yearly job that runs a month late.
	retention = 400 * 24 * time.Hour
	// hoursBeforeExpiry is how long a cluster must have run with this retention before any edge expires. It ensures that an
	// upgrade from a release without retention does not delete edges immediately.
	hoursBeforeExpiry = 30 * 24
	// maxTombstones limits the remembered Forget calls; the oldest is dropped.
	maxTombstones = 1024
	// maxScope limits "namespace/name", in bytes.
	maxScope = 1024
	// maxSkew is how far another node's clock may be ahead.
	maxSkew = 5 * time.Minute
)

// clockUnset is earlier than any time of a correct clock. The age of an edge from before it is unknown.
var clockUnset = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

type meta struct {
	// Clock follows the wall clock at no more than twice its speed, so that a jump forward expires nothing.
	Clock     time.Time            `json:"clock"`
	Hours     int                  `json:"hours"`     // of operation, the highest of any node, up to hoursBeforeExpiry
	Forgotten map[string]tombstone `json:"forgotten"` // by "namespace" or "namespace/name"
}

// tombstone marks the edges of a scope that were last used before At as forgotten. If two nodes have different
// tombstones for a scope, the later one wins.
type tombstone struct {
	At      time.Time `json:"at"`
	Revoked bool      `json:"revoked,omitempty"`
}

// AddHour is called after each hour of operation.
func (a *Archive) AddHour() {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := &a.meta
	now := a.now()
	m.Clock = m.Clock.Add(2 * time.Hour)
	if m.Clock.After(now) || m.Clock.Before(clockUnset) {
		m.Clock = now
	}
	m.Hours = min(m.Hours+1, hoursBeforeExpiry)
	a.dirty[metaKey] = true
	a.version++
}

// Forget makes the edges from and to a "namespace" or "namespace/name" obsolete on every node, until they are
// used again.
func (a *Archive) Forget(scope string) { a.mergeMeta(0, map[string]tombstone{scope: {At: a.now()}}) }

// IsForgotten reports whether Forget was called for a service or its namespace, and not revoked.
func (a *Archive) IsForgotten(s identity.Service) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc([]string{s.Namespace, s.String()}, func(scope string) bool {
		t, found := a.meta.Forgotten[scope]
		return found && !t.Revoked
	})
}

// Readmit revokes the Forget calls that would remove imported edges, and reports whether there were any.
func (a *Archive) Readmit(edges []flow.Edge) bool {
	revoked := map[string]tombstone{}
	a.mu.Lock()
	for i := range edges {
		for _, scope := range a.forgottenLocked(&edges[i]) {
			justAfter := a.meta.Forgotten[scope].At.Add(time.Nanosecond)
			revoked[scope] = tombstone{At: justAfter, Revoked: true}
		}
	}
	a.mu.Unlock()
	a.mergeMeta(0, revoked)
	return len(revoked) > 0
}

// mergeMeta merges hours of operation and tombstones, and removes the edges that new tombstones make obsolete.
func (a *Archive) mergeMeta(hours int, forgotten map[string]tombstone) {
	a.mu.Lock()
	m := &a.meta
	changed := false
	m.Hours = min(max(m.Hours, hours), hoursBeforeExpiry)
	for scope, t := range forgotten {
		if t.At.After(m.Forgotten[scope].At) && t.At.Sub(a.now()) < maxSkew && len(scope) <= maxScope {
			m.Forgotten[scope] = t
			changed = true
		}
	}
	if excess := len(m.Forgotten) - maxTombstones; excess > 0 {
		byAge := slices.SortedFunc(maps.Keys(m.Forgotten), func(x, y string) int {
			return m.Forgotten[x].At.Compare(m.Forgotten[y].At)
		})
		for _, scope := range byAge[:excess] {
			delete(m.Forgotten, scope)
		}
	}
	if changed {
		clear(a.fetched)
		a.dirty[metaKey] = true
		a.version++
	}
	a.mu.Unlock()
	if changed {
		a.Remove(a.Obsolete)
	}
}

// Obsolete reports whether an edge was forgotten or has expired. An edge with a review decision never expires.
func (a *Archive) Obsolete(e *flow.Edge) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	unused := e.Last.After(clockUnset) && a.meta.Clock.Sub(e.Last) > retention
	expired := unused && a.meta.Hours >= hoursBeforeExpiry && e.Decision.At.IsZero()
	return expired || len(a.forgottenLocked(e)) > 0
}

// forgottenLocked returns the scopes whose tombstones apply to an edge.
func (a *Archive) forgottenLocked(e *flow.Edge) (scopes []string) {
	if len(a.meta.Forgotten) == 0 {
		return nil
	}
	for _, scope := range Scopes(e.Key) {
		t, found := a.meta.Forgotten[scope]
		usedSince := e.Last.After(t.At) || e.Decision.At.After(t.At)
		if found && !t.Revoked && !usedSince {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// Scopes returns the arguments of [Archive.Forget] that cover an edge.
func Scopes(k flow.Key) (out []string) {
	for _, end := range []flow.End{k.Client, k.Server} {
		if end.Kind == identity.Pod {
			out = append(out, end.Service.Namespace, end.Service.String())
		}
	}
	return out
}
