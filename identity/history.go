package identity

import (
	"net/netip"
	"slices"
	"time"
)

// What the past holds at most: owners of one address, and addresses.
const (
	maxFormer = 4
	maxPast   = 32_768
)

// ownership is a former owner of an address.
type ownership struct {
	workload    *Workload
	from, until time.Time
	network     string
	serial      uint64 // history.added after it was added
}

// history remembers the last owners of addresses, so that a packet is named by who had the address
// at the packet's time. The oldest addresses are forgotten first.
type history struct {
	former map[netip.Addr][]ownership // oldest first
	order  []netip.Addr               // of former's keys, by when they came in; from head on
	head   int
	added  uint64

	restored time.Time // when it was brought back; who has an address now may have had it before
}

// FormerOwner is who had an address, and when.
type FormerOwner struct {
	Addr        netip.Addr
	Workload    Workload
	From, Until time.Time
}

// FormerOwners lists whose the addresses were that lost their owner since a time, and a number that grows with
// each that does.
func (ix *Index) FormerOwners(since time.Time) (list []FormerOwner, added uint64) {
	return ix.FormerOwnersAfter(0, since)
}

// FormerOwnersAfter is FormerOwners without the entries that existed when an earlier call returned the number known.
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

// RestoreFormerOwners brings back what FormerOwners gave, the oldest first.
func (ix *Index) RestoreFormerOwners(list []FormerOwner) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.past.restored = ix.now()
	for i := range list {
		f := &list[i]
		ix.past.add(f.Addr, ownership{workload: &f.Workload, from: f.From, until: f.Until})
	}
}

// SetBack is told that the clock was ahead until now: who got an address after that time has it since now at the
// latest. Packets from now on would be taken for those of its former owners otherwise.
func (ix *Index) SetBack(now time.Time) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for a, t := range ix.owners {
		t.from = earlier(t.from, now)
		ix.owners[a] = t
	}
	for _, list := range ix.past.former {
		for i := range list {
			list[i].from, list[i].until = earlier(list[i].from, now), earlier(list[i].until, now)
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

func newHistory() history { return history{former: map[netip.Addr][]ownership{}} }

func (h *history) of(a netip.Addr) []ownership { return h.former[a] }

func (h *history) add(a netip.Addr, t ownership) {
	h.added++
	t.serial = h.added
	list, known := h.former[a]
	if !known {
		h.order = append(h.order, a)
	}
	if len(list) == maxFormer {
		list = append(list[:0:0], list[1:]...)
	}
	h.former[a] = append(list, t)
	for len(h.former) > maxPast {
		delete(h.former, h.order[h.head])
		h.head++
	}
	if h.head > maxPast {
		h.order = append(h.order[:0:0], h.order[h.head:]...)
		h.head = 0
	}
}

// Name names an address as it was at a time, which is the packet's; the zero time is now. The
// workload that owned it then, if any; else as [View.Peer] without workloads: an address between
// two owners is nobody's, so a new workload is never taken for its predecessor nor the reverse. A
// packet from before the first owner that we know of is that owner's: we learned of it late. So is one from between the
// last former owner and a restart, since other sources than CNI do not tell since when a workload has its address.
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

// NameWithin is Name for a packet that came at some time between two. Where the address had several owners in
// between it is the first one's: who has just got an address does not use it yet.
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

// LastOwner gives the workload that had an address last before a time at which nobody had it; nil: somebody had, or
// nobody ever did.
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

func (ix *Index) ownerAtLocked(addr netip.Addr, at time.Time) *Workload {
	now, owned := ix.owners[addr]
	if owned && (at.IsZero() || !at.Before(now.from)) {
		return now.workload
	}
	if at.IsZero() {
		return nil
	}
	former := ix.past.of(addr)
	for i := len(former) - 1; i >= 0; i-- {
		if t := former[i]; !at.Before(t.from) && at.Before(t.until) {
			return t.workload
		}
	}
	if owned && (len(former) == 0 || now.workload.Source < SourceCNI && at.Before(ix.past.restored) && !at.Before(former[len(former)-1].until)) {
		return now.workload
	}
	if len(former) > 0 && len(former) < maxFormer && at.Before(former[0].from) {
		return former[0].workload
	}
	return nil
}
