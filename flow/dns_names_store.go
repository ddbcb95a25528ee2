package flow

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// KnownName is a (name, address) pair of a workload, in the form that is stored and displayed.
type KnownName struct {
	Name  string     `json:"name"`
	Addr  netip.Addr `json:"addr"`
	Until time.Time  `json:"until"`           // UTC; once the pair is replaced, it is kept until this time
	Used  bool       `json:"inUse,omitempty"` // a connection used the address at the last Sweep

	Replaced bool      `json:"replaced,omitempty"` // a newer answer lacks the address
	Query    string    `json:"query,omitempty"`    // the query whose latest answer has the pair; empty for the A or AAAA query for Name
	TTLEnd   time.Time `json:"ttlEnd,omitzero"`    // end of the TTL; zero if it equals Until
}

func (p *nameSpan) known() KnownName {
	k := KnownName{Name: p.name, Addr: p.addr, Until: p.until.UTC(), Used: p.used, Replaced: p.query == ""}
	if p.query != queryOf(p.name, p.addr, false) {
		k.Query = p.query
	}
	if !p.ttlEnd.Equal(p.until) {
		k.TTLEnd = p.ttlEnd.UTC()
	}
	return k
}

// Version returns a number that changes whenever the result of Known needs to be stored again.
func (n *Names) Version() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.version
}

// Known returns the pairs, sorted by name and address. If onlyPolicy is set, it omits those that
// match no pattern.
func (n *Names) Known(onlyPolicy bool) []KnownName {
	n.mu.Lock()
	out := make([]KnownName, 0, len(n.pairs))
	for _, p := range n.pairs {
		if !onlyPolicy || p.pattern != "" {
			out = append(out, p.known())
		}
	}
	n.mu.Unlock() // DNS responses must not wait for the sorting
	slices.SortFunc(out, func(a, b KnownName) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Addr.Compare(b.Addr)) })
	return out
}

// Restore adds stored pairs, up to the total limit. Expired ones stay until the first Sweep, because a connection may
// have outlived the daemon.
func (n *Names) Restore(list []KnownName, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	// The order of expiry approximates the order of use.
	byExpiry := slices.SortedFunc(slices.Values(list), func(a, b KnownName) int { return a.Until.Compare(b.Until) })
	for _, k := range byExpiry {
		if !k.Addr.IsValid() || n.entries >= n.lim.Total || n.pairs[namePair{k.Name, k.Addr}] != nil {
			continue
		}
		// Cap the expiry at the longest TTL, because the clock may have been set back.
		until := ordered.Earlier(k.Until, now.Add(NameCeiling))
		p := n.putLocked(namePair{k.Name, k.Addr}, n.patternLocked(k.Name))
		n.clock++
		n.byAddr[p.addr].extend(p, until)
		p.ttlEnd = until
		p.lastUse = n.clock
		p.used = k.Used
		if !k.TTLEnd.IsZero() && k.TTLEnd.Before(until) {
			p.ttlEnd = k.TTLEnd
		}
		if !k.Replaced {
			n.setQueryLocked(p, cmp.Or(k.Query, queryOf(k.Name, k.Addr, false)))
		}
	}
}

// Keep removes the addresses for which opens returns false, and returns them. See [Names.Learn] for opens.
func (n *Names) Keep(opens func(netip.Addr) bool) []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	var touched []netip.Addr
	for a, named := range n.byAddr {
		if opens(a) {
			continue
		}
		n.stats.Outside++
		touched = append(touched, a)
		for _, p := range slices.Clone(named.pairs) {
			n.removeLocked(p)
		}
	}
	slices.SortFunc(touched, netip.Addr.Compare)
	return touched
}
