package flow

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits on the TTL of a DNS response.
const (
	// NameFloor is the minimum TTL. Programs may connect some time after a lookup, and services
	// with rotating addresses have TTLs of a few seconds.
	NameFloor = time.Minute
	// NameCeiling is the maximum TTL. Resolvers apply a similar cap; RFC 8767, section 4, mentions
	// one to seven days.
	NameCeiling = 24 * time.Hour
)

// NameLimits holds the size limits of a [Names]. A zero field takes its default.
type NameLimits struct {
	Total      int // maximum number of (name, address) pairs, each counted once per matching policy entry; default 60,000
	PerPattern int // maximum number of pairs for one name or wildcard of a policy; default 32,768
}

// Names records the (name, address) pairs that one workload received from its resolvers. It reads
// no clock and is safe for concurrent use.
//
// When a limit is reached, new pairs evict the least recently used ones that no open connection
// needs. Eviction starts with the largest pattern, so one wildcard cannot displace the names
// of the others.
type Names struct {
	lim NameLimits

	mu         sync.Mutex
	patterns   []string       // the names that policy allows, sorted; "*.domain" or an exact name
	costs      map[string]int // kernel entries per pair, by pattern; see costLocked
	pairs      map[namePair]*nameSpan
	byAddr     map[netip.Addr]*namedAddr
	lastAnswer map[string][]*nameSpan // the pairs of the latest answer to each query
	filled     map[string]int         // number of pairs by pattern; the key "" is for names that match none
	entries    int                    // total number of kernel entries that the pairs need
	targets    map[string]nameTarget  // SVCB and HTTPS targets, by name
	candidates map[string][]candidate // the next pairs to evict, by pattern
	stats      NameStats
	version    uint64
	clock      uint64                // logical clock that orders answers and uses
	expired    map[netip.Addr]string // the expired name of each address, if that name matches a pattern
}

// NameStats describes the fill level of a Names. All fields except Pairs are cumulative.
type NameStats struct {
	Pairs   int    `json:"pairs"`   // current pairs of name and address
	Evicted uint64 `json:"evicted"` // pairs removed early to make room
	Refused uint64 `json:"refused"` // pairs dropped because all others were in use
	Outside uint64 `json:"outside"` // addresses that were ignored because a DNS name may not allow them
}

type namePair struct {
	name string
	addr netip.Addr
}

type nameSpan struct {
	namePair
	ttlEnd  time.Time
	until   time.Time // the end of the TTL, or later if the address was used after that
	pattern string    // the one whose limit the pair counts towards
	aliases []string  // CNAME targets in the name's last answer; not persisted
	query   string    // the query whose latest answer contains the pair; empty once a newer answer omits it
	lastUse uint64    // Names.clock at the last answer or use
	used    bool      // had an open connection at the last Sweep

	patterns []string // all that match the name
	position int      // in namedAddr.pairs
}

// NewNames returns an empty Names.
func NewNames(lim NameLimits) *Names {
	lim.Total = cmp.Or(lim.Total, maxNameEntries)
	lim.PerPattern = cmp.Or(lim.PerPattern, maxPatternPairs)
	return &Names{
		lim:        lim,
		pairs:      map[namePair]*nameSpan{},
		byAddr:     map[netip.Addr]*namedAddr{},
		lastAnswer: map[string][]*nameSpan{},
		filled:     map[string]int{},
		candidates: map[string][]candidate{},
	}
}

// SetPatterns sets the names and wildcards that policy allows. Pass one element for each policy
// entry, so a name with two ports appears twice. Pairs that then exceed the limit are evicted.
func (n *Names) SetPatterns(patterns []string) {
	patterns = slices.Sorted(slices.Values(patterns))
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Equal(patterns, n.patterns) {
		return
	}
	n.patterns = patterns
	n.costs = map[string]int{}
	n.filled = map[string]int{}
	n.entries = 0
	for _, pattern := range slices.Compact(slices.Clone(patterns)) {
		for _, other := range patterns {
			if policy.MatchesName(other, pattern) {
				n.costs[pattern]++
			}
		}
	}
	clear(n.byAddr)
	clear(n.candidates)
	for _, p := range n.pairs {
		p.pattern = n.patternLocked(p.name)
		n.indexLocked(p)
	}
	n.trimLocked()
	n.version++
}

// patternLocked returns the pattern whose limit a name counts towards: the name itself, or else the longest matching
// wildcard.
func (n *Names) patternLocked(name string) string {
	best := ""
	for _, p := range n.patterns {
		if !policy.MatchesName(p, name) {
			continue
		}
		if p == name {
			return p
		}
		if len(p) > len(best) {
			best = p
		}
	}
	return best
}

// Learn records an answer and returns the addresses that were added, extended or evicted. opens
// reports whether an address may be allowed by DNS name; if it is nil, all may.
//
// Learn stores the addresses under the queried name, and under each alias that matches a pattern.
func (n *Names) Learn(a Answer, opens func(netip.Addr) bool, now time.Time) []netip.Addr {
	if len(a.Names) == 0 {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clock++
	referrers := n.referrersLocked(a.Names[0], now)
	n.learnTargetsLocked(&a, referrers, now)
	var touched []netip.Addr
	// The referrers are the names whose SVCB or HTTPS records lead to the queried name. They get its addresses too.
	for i, name := range slices.Concat(referrers, a.Names) {
		pattern := n.patternLocked(name)
		depth := i - len(referrers) // the position in the CNAME chain; negative for a referrer
		queried := depth == 0
		if !queried && pattern == "" {
			continue
		}
		for _, record := range a.Addrs {
			if depth > record.Owner { // an address belongs only to its owner and the names that lead to it
				continue
			}
			allowed := record.Addr.IsValid() && (opens == nil || opens(record.Addr))
			if !allowed {
				if queried {
					n.stats.Outside++
				}
				continue
			}
			key := namePair{name, record.Addr}
			query := queryOf(a.Names[0], record.Addr, a.hints)
			ttlEnd := now.Add(clampTTL(record.TTL))
			touched = append(touched, n.addLocked(key, pattern, query, ttlEnd)...)
			if p := n.pairs[key]; p != nil && queried && record.Owner < len(a.Names) {
				p.aliases = a.Names[1 : record.Owner+1]
			}
		}
	}
	n.replaceLocked(&a)
	return ordered.Addrs(touched)
}

// addLocked adds or renews a pair, and returns the addresses that changed. Renewing a pair does not increase the version,
// so it causes no write to the store. The stored TTL may then be outdated, which is harmless because the pairs of the
// latest answer are kept beyond their TTL.
func (n *Names) addLocked(k namePair, pattern, query string, ttlEnd time.Time) (touched []netip.Addr) {
	p := n.pairs[k]
	if p == nil {
		var fits bool
		touched, fits = n.makeRoomLocked(pattern)
		if !fits {
			n.stats.Refused++
			return touched
		}
		p = n.putLocked(k, pattern)
	}
	p.lastUse = n.clock
	n.setQueryLocked(p, query)
	p.ttlEnd = ordered.Later(p.ttlEnd, ttlEnd)
	if ttlEnd.After(p.until) {
		n.byAddr[p.addr].extend(p, ttlEnd)
		touched = append(touched, k.addr)
	}
	return touched
}

// Of returns the names of an address, sorted.
func (n *Names) Of(a netip.Addr) []string {
	n.mu.Lock()
	var out []string
	for _, p := range n.byAddr[a].all() {
		out = append(out, p.name)
	}
	n.mu.Unlock() // DNS responses must not wait for the sorting
	slices.Sort(out)
	return out
}

// Lookups returns one list for each name of an address: the name, followed by its CNAME targets.
// The lists are sorted by name.
func (n *Names) Lookups(a netip.Addr) (out [][]string) {
	n.mu.Lock()
	for _, p := range n.byAddr[a].all() {
		out = append(out, append([]string{p.name}, p.aliases...))
	}
	n.mu.Unlock()
	slices.SortFunc(out, slices.Compare)
	return out
}

// Addrs lists every address that has a name, sorted.
func (n *Names) Addrs() []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.SortedFunc(maps.Keys(n.byAddr), netip.Addr.Compare)
}

// Openings returns the entries that allow an address, derived from the name entries that match its
// names. It also returns the time until which at least one of those names is valid.
//
// For the names of [Names.SetPatterns], its cost does not depend on how many names the address has.
func (n *Names) Openings(a netip.Addr, entries []policy.NameEntry) (out []policy.Entry, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	named := n.byAddr[a]
	if named == nil {
		return nil, until
	}

	added := map[portRange]bool{}
	for _, e := range entries {
		m := named.match(e.Name)
		if _, counted := n.costs[e.Name]; !counted {
			m = named.search(e.Name)
		}
		if m == nil {
			continue
		}
		until = ordered.Later(until, m.until)
		if span := (portRange{e.Protocol, e.Port, e.EndPort}); !added[span] {
			added[span] = true
			out = append(out, policy.Entry{Peer: identity.Single(a), Protocol: e.Protocol, Port: e.Port, EndPort: e.EndPort, Rule: e.Rule})
		}
	}
	return out, until
}

// Stats returns the counters.
func (n *Names) Stats() NameStats {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.stats
	s.Pairs = len(n.pairs)
	return s
}
