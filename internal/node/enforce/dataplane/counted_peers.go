package dataplane

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The kernel logs an address once a minute, and only counts its further calls. A reading of these counters belongs to the
// first owner of the address since the previous reading, so they are read whenever the owner changes. A new local
// container starts only after that.

const (
	// countedFor is how long a set element outlasts its latest record.
	countedFor = firewall.SeenTimeout * time.Second
	// fewPeers is the number of peers up to which the end of one causes a reading. That gives a successor its calls even if
	// the node learns of it late. With more peers, readings are too costly and too frequent, and wait for a successor.
	fewPeers = 256
)

// countedPeers has the addresses of workloads, present or former, whose calls the kernel counts. It is safe for concurrent
// use.
type countedPeers struct {
	mu    sync.Mutex
	peers map[netip.Addr]countedPeer // at most firewall.SeenSize
}

type countedPeer struct {
	owner string    // ID of the workload to which the unread counts belong; empty if none had the address
	last  time.Time // of the latest record
}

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
	if c.peers == nil {
		c.peers = map[netip.Addr]countedPeer{}
	}
	c.peers[addr] = p
	return !known && c.isReplacedLocked(index.View(), addr, p)
}

// anyReplaced reports whether the counters must be read because of a view. It forgets the peers whose elements have expired.
func (c *countedPeers) anyReplaced(view *identity.View, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.peers, func(_ netip.Addr, p countedPeer) bool { return now.Sub(p.last) > countedFor })
	for addr, p := range c.peers {
		if c.isReplacedLocked(view, addr, p) {
			return true
		}
	}
	return false
}

func (c *countedPeers) isReplacedLocked(view *identity.View, addr netip.Addr, p countedPeer) bool {
	if w := view.Owner(addr); w != nil {
		return w.ID != p.owner
	}
	return p.owner != "" && len(c.peers) <= fewPeers
}

// restart gives the further counts to the owners in a view.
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

// peerOf returns the address of the end that did not report a record.
func peerOf(r *flow.Record) netip.Addr {
	if r.Direction == policy.Ingress {
		return r.Client
	}
	return r.Server
}

// readFormerOwners reads the counters if the address of a peer has changed its owner.
func (w *workload) readFormerOwners() {
	if view := w.dp.index.View(); w.countedPeers.anyReplaced(view, time.Now()) {
		w.usage.Read()
		w.countedPeers.restart(view)
	}
}
