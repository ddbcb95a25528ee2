package flow

import (
	"cmp"
	"net/netip"
	"slices"
)

// Defaults of NameLimits.
const (
	// maxNameEntries is below the size of the kernel's sets, because new entries are added before
	// old ones are removed.
	maxNameEntries  = 60000
	maxPatternPairs = 32768
	// maxUnmatchedPairs limits the pairs whose name matches no pattern. They are kept to label
	// flows, and in case a later policy allows them.
	maxUnmatchedPairs = 2048
)

// evictionShare sets the batch size of an eviction: 1/evictionShare of a pattern's pairs.
// Evictions are batched because each one makes the firewall list the workload's connections.
const evictionShare = 32

// costLocked returns the maximum number of kernel entries that one pair of a pattern needs.
func (n *Names) costLocked(pattern string) int { return max(1, n.costs[pattern]) }

func (n *Names) limitOf(pattern string) int {
	if pattern == "" {
		return min(n.lim.PerPattern, maxUnmatchedPairs)
	}
	return n.lim.PerPattern
}

// Fill returns the utilization of the fullest limit, from 0 to 1.
func (n *Names) Fill() float64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	fill := float64(n.entries) / float64(n.lim.Total)
	for _, pattern := range n.patterns {
		fill = max(fill, float64(n.filled[pattern])/float64(n.lim.PerPattern))
	}
	return fill
}

// makeRoomLocked evicts pairs until another pair of the pattern fits, and returns their addresses. fits is false if there
// is still no room when no further pair can be evicted.
func (n *Names) makeRoomLocked(pattern string) (evicted []netip.Addr, fits bool) {
	for {
		var batch []netip.Addr
		switch {
		case n.filled[pattern] >= n.limitOf(pattern):
			batch = n.evictLocked(pattern)
		case n.entries+n.costLocked(pattern) <= n.lim.Total:
			return evicted, true
		default: // the total limit is reached; names that match no pattern are evicted first
			batch = n.evictLocked("")
			if batch == nil && pattern != "" {
				batch = n.evictLocked(n.largestLocked())
			}
		}
		if batch == nil {
			return evicted, false
		}
		evicted = append(evicted, batch...)
	}
}

// largestLocked returns the pattern that needs the most entries.
func (n *Names) largestLocked() (largest string) {
	for _, p := range n.patterns {
		if n.filled[p]*n.costLocked(p) > n.filled[largest]*n.costLocked(largest) {
			largest = p
		}
	}
	return largest
}

// candidate is a pair that may be evicted, unless it has been used again.
type candidate struct {
	pair    *nameSpan
	lastUse uint64
}

// evictLocked removes the least recently used pairs of a pattern that no open connection needs.
func (n *Names) evictLocked(pattern string) (evicted []netip.Addr) {
	if n.filled[pattern] == 0 {
		return nil
	}
	evicted = n.evictCandidatesLocked(pattern)
	if evicted != nil {
		return evicted
	}
	n.candidates[pattern] = n.oldestLocked(pattern)
	return n.evictCandidatesLocked(pattern)
}

// evictCandidatesLocked removes one batch of the candidates of a pattern.
func (n *Names) evictCandidatesLocked(pattern string) (evicted []netip.Addr) {
	list := n.candidates[pattern]
	for batch := max(1, n.filled[pattern]/evictionShare); len(list) > 0 && len(evicted) < batch; list = list[1:] {
		p := list[0].pair
		list[0].pair = nil
		if p.lastUse != list[0].lastUse || n.pairs[p.namePair] != p || n.neededLocked(p) {
			continue
		}
		n.removeLocked(p)
		n.noteExpiredLocked(p)
		n.stats.Evicted++
		evicted = append(evicted, p.addr)
	}
	n.candidates[pattern] = list
	return evicted
}

// neededLocked reports whether an open connection depends on a pair. An address in use keeps one name for each pattern.
func (n *Names) neededLocked(p *nameSpan) bool { return p.used && n.byAddr[p.addr].needs(p) }

// oldestLocked returns the older half of the pairs of a pattern that may be evicted, oldest first. One search thus serves
// many evictions.
func (n *Names) oldestLocked(pattern string) []candidate {
	list := make([]candidate, 0, n.filled[pattern])
	for _, p := range n.pairs {
		if p.pattern == pattern && !n.neededLocked(p) {
			list = append(list, candidate{p, p.lastUse})
		}
	}
	slices.SortFunc(list, func(a, b candidate) int {
		if a.lastUse == b.lastUse { // a connection counts as a use of all names of its address
			return a.pair.ttlEnd.Compare(b.pair.ttlEnd)
		}
		return cmp.Compare(a.lastUse, b.lastUse)
	})
	return slices.Clone(list[:(len(list)+1)/2])
}

// trimLocked evicts pairs until the total limit is met. A policy change can exceed that limit by
// raising the cost of pairs.
func (n *Names) trimLocked() {
	for n.entries > n.lim.Total {
		evicted := n.evictLocked("") // names that match no pattern
		if evicted == nil {
			evicted = n.evictLocked(n.largestLocked())
		}
		if evicted != nil {
			continue
		}
		for _, p := range n.pairs { // the pairs in use alone exceed the limit, so evict them too
			p.used = false
		}
	}
}

func (n *Names) putLocked(k namePair, pattern string) *nameSpan {
	p := &nameSpan{namePair: k, pattern: pattern}
	n.pairs[k] = p
	n.indexLocked(p)
	n.version++
	return p
}

// indexLocked adds a pair to its address, and counts it towards the limits.
func (n *Names) indexLocked(p *nameSpan) {
	if n.byAddr[p.addr] == nil {
		n.byAddr[p.addr] = &namedAddr{}
	}
	p.patterns = n.matchingLocked(p.name)
	n.byAddr[p.addr].add(p)
	n.filled[p.pattern]++
	n.entries += n.costLocked(p.pattern)
}

func (n *Names) removeLocked(p *nameSpan) {
	delete(n.pairs, p.namePair)
	n.byAddr[p.addr].remove(p)
	if len(n.byAddr[p.addr].pairs) == 0 {
		delete(n.byAddr, p.addr)
	}
	removeSpan(n.lastAnswer, p.query, p)
	n.filled[p.pattern]--
	if n.filled[p.pattern] == 0 {
		delete(n.filled, p.pattern)
	}
	n.entries -= n.costLocked(p.pattern)
	n.version++
}

// removeSpan removes p from the list under key k, and deletes the key if the list becomes empty.
func removeSpan(index map[string][]*nameSpan, k string, p *nameSpan) {
	i := slices.Index(index[k], p)
	if i < 0 {
		return
	}
	if len(index[k]) == 1 {
		delete(index, k)
	} else {
		index[k] = slices.Delete(index[k], i, i+1)
	}
}
