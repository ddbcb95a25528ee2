package alert

import (
	"cmp"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// events describes which events of an alert or an edge passed. Merged events have the most permissive verdict, so the
// times of those that passed are kept apart as soon as another one is blocked.
type events struct {
	blocked     bool      // at least one was
	first, last time.Time // of those that were let through; zero if none was
}

func (a *Alert) events() events {
	d := cmp.Or(a.Details, &Details{})
	return eventsOf(a.Verdict, a.First, a.Last, d.FirstLetThrough, d.LastLetThrough)
}

func (e *Edge) events() events {
	return eventsOf(e.Verdict, e.First, e.Last, e.FirstLetThrough, e.LastLetThrough)
}

func eventsOf(verdict policy.Verdict, first, last, firstLetThrough, lastLetThrough time.Time) events {
	if verdict == policy.Deny || !lastLetThrough.IsZero() {
		return events{blocked: true, first: firstLetThrough, last: lastLetThrough}
	}
	return events{first: first, last: last}
}

// with returns the union of two sets of events.
func (e events) with(o events) events {
	e.blocked = e.blocked || o.blocked
	if e.last.IsZero() {
		e.first, e.last = o.first, o.last
	} else if !o.last.IsZero() {
		e.first, e.last = ordered.Earlier(e.first, o.first), ordered.Later(e.last, o.last)
	}
	return e
}

// letThrough returns the period in which events passed. It is zero unless others were blocked.
func (e events) letThrough() (first, last time.Time) {
	if !e.blocked {
		return time.Time{}, time.Time{}
	}
	return e.first, e.last
}

// outcome describes what happened to the events of an alert.
func (a *Alert) outcome() string {
	switch {
	case a.Verdict == policy.Deny:
		return "blocked"
	case a.Details != nil && !a.Details.LastLetThrough.IsZero():
		return "partly blocked"
	}
	return "let through"
}

// wasBlocked reports whether any connection of the edge was blocked.
func (e Edge) wasBlocked() bool { return e.events().blocked }
