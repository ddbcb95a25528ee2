package flow

import "time"

// SetBack caps all timestamps at now. Call it after the clock was set back.
func (g *Graph) SetBack(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, n := range g.edges {
		if n.setBack(now) {
			g.news++
			g.markDirtyLocked(n)
		}
	}
}

// setBack caps the timestamps of the edge at now, and reports whether any of them changed.
func (e *Edge) setBack(now time.Time) (changed bool) {
	for _, at := range []*time.Time{&e.First, &e.Last, &e.PodAddrAt, &e.Acknowledged} {
		changed = capTime(at, now) || changed
	}
	for _, t := range []*Tally{&e.AtClient, &e.AtServer} {
		changed = changed || t.Heard > now.UnixNano()
		t.Heard = min(t.Heard, now.UnixNano())
	}
	changed = e.Clients.setBack(now) || changed
	changed = e.Servers.setBack(now) || changed
	changed = e.VIPs.setBack(now) || changed
	changed = e.Names.setBack(now) || changed
	changed = e.Addrs.setBack(now) || changed
	return e.Times.setBack(now) || changed
}

// capTime sets *at to now if it is later, and reports whether it did.
func capTime(at *time.Time, now time.Time) bool {
	if !at.After(now) {
		return false
	}
	*at = now
	return true
}

func (l *Earliest[T]) setBack(now time.Time) (changed bool) {
	for i := range l.Items {
		changed = capTime(&l.Items[i].At, now) || changed
	}
	l.sort()
	return changed
}

func (o *Occasions) setBack(now time.Time) (changed bool) {
	latest := now.UnixNano() / int64(useInterval)
	for i, n := range *o {
		if n > latest {
			(*o)[i] = latest
			changed = true
		}
	}
	*o = o.first()
	return changed
}
