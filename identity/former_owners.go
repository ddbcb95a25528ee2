package identity

import (
	"net/netip"
	"slices"
	"time"
)

// The index keeps at most maxFormer former owners for each of at most maxPast addresses.
const (
	maxFormer = 4
	maxPast   = 32_768
)

// ownership is a former owner of an address.
type ownership struct {
	workload    *Workload
	from, until time.Time
	network     string
	restored    bool   // the entry was loaded from the store, so it predates this run of the daemon
	serial      uint64 // the value of formerOwners.added after this entry was added
}

// formerOwners keeps the previous owners of addresses, so that a packet is attributed to the owner at its time. The oldest
// addresses are evicted first.
type formerOwners struct {
	former map[netip.Addr][]ownership // oldest first
	order  []netip.Addr               // the keys of former in order of insertion, starting at head
	head   int
	added  uint64 // the number of ownerships ever added

	restored time.Time // when they were restored from the store; a current owner may have had its address before that
}

// FormerOwner is a workload that owned an address during a period.
type FormerOwner struct {
	Addr        netip.Addr
	Workload    Workload
	From, Until time.Time
}

// FormerOwners returns the ownerships that ended after since, and the total number of ownerships
// that have ever ended.
func (ix *Index) FormerOwners(since time.Time) (list []FormerOwner, added uint64) {
	return ix.FormerOwnersAfter(0, since)
}

// FormerOwnersAfter is like FormerOwners, but returns only the entries added since an earlier call. known is the
// counter that call returned.
func (ix *Index) FormerOwnersAfter(known uint64, since time.Time) (list []FormerOwner, added uint64) {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	if known == ix.past.added {
		return nil, known
	}
	for _, a := range ix.past.order[ix.past.head:] {
		for _, t := range ix.past.of(a) {
			if t.serial > known && t.until.After(since) {
				list = append(list, FormerOwner{a, *t.workload, t.from, t.until})
			}
		}
	}
	return list, ix.past.added
}

// RestoreFormerOwners restores a result of FormerOwners, oldest first.
func (ix *Index) RestoreFormerOwners(list []FormerOwner) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.past.restored = ix.now()
	for i := range list {
		f := &list[i]
		ix.past.add(f.Addr, ownership{workload: &f.Workload, from: f.From, until: f.Until, restored: true})
	}
}

// SetBack caps all ownership times at now. Call it after the clock was set back, or new packets
// would be attributed to former owners.
func (ix *Index) SetBack(now time.Time) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for a, t := range ix.owners {
		t.from = earlier(t.from, now)
		ix.owners[a] = t
	}
	for _, list := range ix.past.former {
		for i := range list {
			list[i].from = earlier(list[i].from, now)
			list[i].until = earlier(list[i].until, now)
		}
	}
	for _, r := range ix.records {
		for i := range r.claims {
			r.claims[i].since = earlier(r.claims[i].since, now)
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func newFormerOwners() formerOwners { return formerOwners{former: map[netip.Addr][]ownership{}} }

func (h *formerOwners) of(a netip.Addr) []ownership { return h.former[a] }

func (h *formerOwners) add(a netip.Addr, t ownership) {
	h.added++
	t.serial = h.added
	list, known := h.former[a]
	if !known {
		h.order = append(h.order, a)
	}
	if len(list) == maxFormer {
		list = slices.Clone(list[1:])
	}
	h.former[a] = append(list, t)
	for len(h.former) > maxPast {
		delete(h.former, h.order[h.head])
		h.head++
	}
	if h.head > maxPast { // release the evicted part of the list
		h.order = slices.Clone(h.order[h.head:])
		h.head = 0
	}
}

// Name returns the peer that had an address at the given time; the zero time means now. If no
// workload owned the address then, it is classified as [View.Peer] classifies an unowned address,
// so a workload is never confused with its predecessor.
//
// There are two exceptions. A time before the first known owner is attributed to that owner,
// because the index may have learned of it late. A time between the last former owner and a restart
// of the daemon is attributed to the current owner, unless that owner comes from CNI, the only
// source that reports when an address was assigned.
func (ix *Index) Name(addr netip.Addr, at time.Time) Peer {
	addr = Normal(addr)
	ix.mu.RLock()
	w := ix.ownerAtLocked(addr, at)
	ix.mu.RUnlock()
	if w != nil {
		return Peer{Kind: Pod, Addr: addr, Workload: w}
	}
	return ix.View().unowned(addr)
}

// NameWithin is like [Index.Name] for a packet that arrived between earliest and latest. If the
// address had several owners in that period, it returns the first, because a new owner does not use
// its address immediately.
func (ix *Index) NameWithin(addr netip.Addr, earliest, latest time.Time) Peer {
	addr = Normal(addr)
	ix.mu.RLock()
	w := ix.ownerAtLocked(addr, earliest)
	for _, t := range ix.past.of(addr) {
		if w == nil && t.until.After(earliest) && t.from.Before(latest) {
			w = t.workload
		}
	}
	if w == nil {
		w = ix.ownerAtLocked(addr, latest)
	}
	ix.mu.RUnlock()
	if w != nil {
		return Peer{Kind: Pod, Addr: addr, Workload: w}
	}
	return ix.View().unowned(addr)
}

// LastOwner returns the workload that last owned an address before the given time. It returns nil
// if the address had an owner at that time, or had none before.
func (ix *Index) LastOwner(addr netip.Addr, at time.Time) *Workload {
	addr = Normal(addr)
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	if ix.ownerAtLocked(addr, at) != nil {
		return nil
	}
	for _, t := range slices.Backward(ix.past.of(addr)) {
		if !t.until.After(at) {
			return t.workload
		}
	}
	return nil
}

// ownerAtLocked returns the workload that had an address at a time, or nil. See [Index.Name] for the exceptions.
func (ix *Index) ownerAtLocked(addr netip.Addr, at time.Time) *Workload {
	current, owned := ix.owners[addr]
	if at.IsZero() {
		return current.workload
	}
	if owned && !at.Before(current.from) {
		return current.workload
	}
	former := ix.past.of(addr)
	if len(former) == 0 {
		return current.workload
	}
	for _, t := range slices.Backward(former) {
		if !at.Before(t.from) && at.Before(t.until) {
			return t.workload
		}
	}
	afterLastOwner := !at.Before(former[len(former)-1].until)
	beforeRestart := at.Before(ix.past.restored)
	if owned && afterLastOwner && beforeRestart && current.workload.Source < SourceCNI {
		return current.workload
	}
	// A full list may have dropped earlier owners, so its first entry need not be the first known owner.
	if len(former) < maxFormer && at.Before(former[0].from) {
		return former[0].workload
	}
	return nil
}
