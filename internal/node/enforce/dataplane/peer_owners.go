package dataplane

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// peerTable has the owners of the addresses in a set of the kernel. It is safe for concurrent use.
type peerTable struct {
	mu    sync.Mutex
	peers map[netip.Addr]peerEntry // at most as many as the set
}

type peerEntry struct {
	owner string    // ID of the workload to which the set element belongs; empty if none had the address
	last  time.Time // of the latest record
}

func (t *peerTable) putLocked(addr netip.Addr, p peerEntry) {
	if t.peers == nil {
		t.peers = map[netip.Addr]peerEntry{}
	}
	t.peers[addr] = p
}

// anyLive forgets the peers whose elements have expired, and reports whether one of the others matches. It holds the lock
// while it calls matches.
func (t *peerTable) anyLive(now time.Time, lifetime time.Duration, matches func(netip.Addr, peerEntry) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.peers, func(_ netip.Addr, p peerEntry) bool { return now.Sub(p.last) > lifetime })
	for addr, p := range t.peers {
		if matches(addr, p) {
			return true
		}
	}
	return false
}

// peerOf returns the address of the end that did not report a record.
func peerOf(r *flow.Record) netip.Addr {
	if r.Direction == policy.Ingress {
		return r.Client
	}
	return r.Server
}

// ownerID returns the ID of the workload that had an address at a time, or "".
func ownerID(index *identity.Index, addr netip.Addr, at time.Time) string {
	if w := index.Name(addr, at).Workload; w != nil {
		return w.ID
	}
	return ""
}

// The kernel logs a denial once for each address, protocol and port, and then only counts it until its set element
// expires. If another workload takes the address meanwhile, the same packets are a new denial, and may be an outage. The
// elements are therefore removed when that happens, so that the next packet is logged.

// deniedFor is the lifetime of such an element.
const deniedFor = firewall.DeniedTimeout * time.Second

// deniedPeers has the addresses of workloads, present or former, for which the kernel logs no further denial.
type deniedPeers struct{ peerTable }

// note remembers the peer of a denial, and reports whether its address has a new owner already.
func (d *deniedPeers) note(index *identity.Index, r *flow.Record) (taken bool) {
	if !r.Stopped() || r.Sensor != flow.InNamespace || r.Direction == 0 {
		return false
	}
	addr := peerOf(r)
	sent := r.Time.Add(-firewall.LogDelay)
	owner := ownerID(index, addr, sent)
	if owner == "" && index.LastOwner(addr, sent) == nil {
		return false // no former owner can be mistaken for the peer
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	p, known := d.peers[addr]
	if !known || r.Time.Sub(p.last) > deniedFor {
		if r.Repeat || !known && len(d.peers) >= firewall.DeniedSize {
			return false
		}
		p.owner = owner
	}
	p.last = r.Time
	d.putLocked(addr, p)
	return p.isTaken(index, addr, time.Now())
}

// anyTaken reports whether one of the addresses has a new owner. It forgets those whose elements have expired.
func (d *deniedPeers) anyTaken(index *identity.Index, now time.Time) bool {
	return d.anyLive(now, deniedFor, func(addr netip.Addr, p peerEntry) bool { return p.isTaken(index, addr, now) })
}

func (d *deniedPeers) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peers = nil
}

func (p peerEntry) isTaken(index *identity.Index, addr netip.Addr, now time.Time) bool {
	owner := ownerID(index, addr, now)
	return owner != "" && owner != p.owner
}

// logDenialsAgain makes the kernel log the next packet of every denied connection. The rules must know the new owners,
// or a connection that policy allows could be logged as denied. A failure only delays the report, so it is not returned.
func (w *workload) logDenialsAgain(g *nsHandle) {
	w.usage.Read() // the counts so far belong to the former owners
	w.deniedPeers.clear()
	defer w.usage.ReadFlushed()

	reader := w.flowLog.Reader()
	reader.Emptied()
	defer reader.Emptied()
	if err := g.ns.ForgetDenials(); err != nil {
		w.dp.netlinkErrors.Count(telemetry.NetlinkRules, err)
		w.log.Warn("denied connections not reset", "err", err)
	}
}

// The kernel logs an address once a minute, and only counts its further calls. All calls between two readings of a counter
// are attributed to the first workload that had the address in that time. The counters are therefore read whenever an
// address passes to another workload. That is part of updating the rules, for which a new local container waits.

const (
	// countedFor is how long a set element outlasts its latest record.
	countedFor = firewall.SeenTimeout * time.Second
	// fewPeers is the number of peers up to which the counters are read as soon as a peer stops. The next owner of its
	// address then gets its own calls, even if the node learns of it late. With more peers that would be too costly, so the
	// counters are read only when the address has a new owner.
	fewPeers = 256
)

// countedPeers has the addresses of workloads, present or former, whose calls the kernel counts.
type countedPeers struct{ peerTable }

// note remembers the peer of a record, and reports whether it is new and its address has another owner already.
func (c *countedPeers) note(index *identity.Index, r *flow.Record) (replaced bool) {
	if r.Sensor != flow.InNamespace || r.Direction == 0 {
		return false
	}
	addr := peerOf(r)

	c.mu.Lock()
	defer c.mu.Unlock()
	p, known := c.peers[addr]
	if !known {
		p.owner = ownerID(index, addr, r.Time)
		isOutside := p.owner == "" && index.LastOwner(addr, r.Time) == nil
		if isOutside || len(c.peers) >= firewall.SeenSize {
			return false
		}
	}
	p.last = r.Time
	c.putLocked(addr, p)
	return !known && c.isReplacedLocked(index.View(), addr, p)
}

// anyReplaced reports whether the counters must be read because of a view. It forgets the peers whose elements have expired.
func (c *countedPeers) anyReplaced(view *identity.View, now time.Time) bool {
	return c.anyLive(now, countedFor, func(addr netip.Addr, p peerEntry) bool { return c.isReplacedLocked(view, addr, p) })
}

func (c *countedPeers) isReplacedLocked(view *identity.View, addr netip.Addr, p peerEntry) bool {
	if w := view.Owner(addr); w != nil {
		return w.ID != p.owner
	}
	return p.owner != "" && len(c.peers) <= fewPeers
}

// restart attributes future counts to the workload that has each address in a view.
func (c *countedPeers) restart(view *identity.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for addr, p := range c.peers {
		p.owner = ""
		if w := view.Owner(addr); w != nil {
			p.owner = w.ID
		}
		c.peers[addr] = p
	}
}

// readFormerOwners reads the counters if the address of a peer has changed its owner.
func (w *workload) readFormerOwners() {
	if view := w.dp.index.View(); w.countedPeers.anyReplaced(view, time.Now()) {
		w.usage.Read()
		w.countedPeers.restart(view)
	}
}
