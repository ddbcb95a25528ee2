package flow

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Many programs resolve a name once and ignore the TTL. A (name, address) pair is therefore kept
// until a newer answer has replaced it, its TTL has passed, and the workload has stopped using it.

const hintsQuery = "SVCB "

// queryOf returns a key for a lookup, such as "AAAA example.com". An answer replaces the previous
// one with the same key.
func queryOf(name string, a netip.Addr, hints bool) string {
	switch {
	case hints:
		return hintsQuery + name
	case a.Is6():
		return "AAAA " + name
	}
	return "A " + name
}

func clampTTL(d time.Duration) time.Duration { return min(max(d, NameFloor), NameCeiling) }

// setQueryLocked makes a pair part of the latest answer to a query. An empty query marks the pair
// as replaced.
func (n *Names) setQueryLocked(p *nameSpan, query string) {
	if p.query == query {
		return
	}
	if p.query != "" && strings.HasPrefix(query, hintsQuery) {
		return // the pair is already part of another answer, which takes precedence over an SVCB hint
	}
	removeSpan(n.lastAnswer, p.query, p)
	p.query = query
	if query != "" {
		n.lastAnswer[query] = append(n.lastAnswer[query], p)
	}
	n.version++
}

// replaceLocked marks the pairs of the previous answer as replaced, unless the new answer a
// contains them too.
func (n *Names) replaceLocked(a *Answer) {
	var queries []string
	for _, x := range a.Addrs {
		if q := queryOf(a.Names[0], x.Addr, a.hints); !slices.Contains(queries, q) {
			queries = append(queries, q)
		}
	}
	for _, q := range queries {
		for _, p := range slices.Clone(n.lastAnswer[q]) {
			if p.lastUse != n.clock { // Learn has just set lastUse for the pairs of the new answer
				n.setQueryLocked(p, "")
			}
		}
	}
}

// Use records that the workload opened a connection to an address.
func (n *Names) Use(a netip.Addr, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clock++
	for _, p := range n.byAddr[a].all() {
		n.useLocked(p, now)
	}
}

// useLocked extends the lifetime of a pair that is used after its TTL, and reports whether it did. The extension equals the
// time since the TTL expired, clamped to [NameFloor, NameCeiling]. It grows in this way because a program that has cached
// an address for a long time may also leave it unused for a long time.
func (n *Names) useLocked(p *nameSpan, now time.Time) bool {
	p.lastUse = n.clock
	extension := clampTTL(now.Sub(p.ttlEnd))
	if now.Before(p.ttlEnd) || p.until.Sub(now) > extension*3/4 { // small extensions are not worth storing
		return false
	}
	n.byAddr[p.addr].extend(p, now.Add(extension))
	n.version++
	return true
}

// Idle reports whether Sweep would have nothing to do, because every pair belongs to a latest
// answer, has expired and is not in use.
func (n *Names) Idle(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pairs {
		if p.query == "" || p.used || p.until.After(now) {
			return false
		}
	}
	return true
}

// Sweep extends the pairs that have an open connection, removes those that are replaced and expired, and returns the
// addresses that changed.
func (n *Names) Sweep(inUse func(netip.Addr) bool, now time.Time) []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clock++
	var touched []netip.Addr
	for _, p := range n.pairs {
		p.used = inUse(p.addr)
		if p.used {
			extended := n.useLocked(p, now)
			if extended {
				touched = append(touched, p.addr)
			}
		} else if p.query == "" && !p.until.After(now) {
			n.removeLocked(p)
			n.noteExpiredLocked(p)
			touched = append(touched, p.addr)
		}
	}
	return ordered.Addrs(touched)
}
