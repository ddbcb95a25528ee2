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
)

// The kernel logs a denial once for each address, protocol and port, and then only counts it until its set element
// expires. If another workload takes the address meanwhile, the same packets are a new denial, and may be an outage. The
// elements are therefore removed when that happens, so that the next packet is logged.

// deniedFor is the lifetime of such an element.
const deniedFor = firewall.DeniedTimeout * time.Second

// deniedPeers has the addresses of workloads, present or former, for which the kernel logs no further denial. It is safe
// for concurrent use.
type deniedPeers struct {
	mu    sync.Mutex
	peers map[netip.Addr]deniedPeer // at most firewall.DeniedSize
}

type deniedPeer struct {
	owner string    // ID of the workload that had the address at the logged packet; empty if none had
	last  time.Time // of the latest record
}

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
	if d.peers == nil {
		d.peers = map[netip.Addr]deniedPeer{}
	}
	d.peers[addr] = p
	return p.isTaken(index, addr, time.Now())
}

// anyTaken reports whether one of the addresses has a new owner. It forgets those whose elements have expired.
func (d *deniedPeers) anyTaken(index *identity.Index, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.peers, func(_ netip.Addr, p deniedPeer) bool { return now.Sub(p.last) > deniedFor })
	for addr, p := range d.peers {
		if p.isTaken(index, addr, now) {
			return true
		}
	}
	return false
}

func (d *deniedPeers) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peers = nil
}

func (p deniedPeer) isTaken(index *identity.Index, addr netip.Addr, now time.Time) bool {
	owner := ownerID(index, addr, now)
	return owner != "" && owner != p.owner
}

// ownerID returns the ID of the workload that had an address at a time, or "".
func ownerID(index *identity.Index, addr netip.Addr, at time.Time) string {
	if w := index.Name(addr, at).Workload; w != nil {
		return w.ID
	}
	return ""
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
