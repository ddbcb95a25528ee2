package firewall

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// connectedPeers is a superset of the peers with which a workload has open TCP connections. It lets a revocation skip
// listing sockets, which takes milliseconds because the kernel walks every socket on the machine. Usually a workload
// has no connection to the revoked peer.
//
// It combines the latest socket list with the seen sets, in which the rules record every allowed connection. An element of
// those sets expires after a minute. A [Meter] reads them several times in that period, so no peer is missed.
type connectedPeers struct {
	known    bool                     // lastSeen includes every connected peer
	lastSeen map[netip.Addr]time.Time // when each peer last appeared in a seen set or a socket list
	read     time.Time                // when the seen sets were last read
	seen     int                      // elements of the seen sets at that reading
}

const (
	// connectedPeersGap is the maximum age of a reading of the seen sets. Peers that connected since then have not
	// expired from those sets yet.
	connectedPeersGap = nftnames.SeenTime / 2
	// connectedPeersSize limits the recorded peers. With more, sockets are listed each time.
	connectedPeersSize = 4096
	// connectedPeersScan is the size up to which reading the seen sets costs less than listing sockets.
	connectedPeersScan = 1024
)

// recordSeen receives the contents of the seen sets from a Meter. whole is false if a set has overflowed.
func (ns *Namespace) recordSeen(seen map[flowlog.UsageKey]flowlog.UsageCount, whole bool) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.connectedPeers.recordSeen(seen, whole)
}

func (c *connectedPeers) recordSeen(seen map[flowlog.UsageKey]flowlog.UsageCount, whole bool) {
	now := time.Now()
	if !whole || now.Sub(c.read) >= connectedPeersGap { // a peer may have been missed
		c.known = false
	}
	if c.lastSeen == nil {
		c.lastSeen = map[netip.Addr]time.Time{}
	}
	if !c.known {
		clear(c.lastSeen)
	}
	for k := range seen {
		if identity.Protocol(k.Protocol) == identity.TCP && len(c.lastSeen) <= connectedPeersSize {
			c.lastSeen[k.Addr] = now
		}
	}
	c.read = now
	c.seen = len(seen)
	c.known = c.known && len(c.lastSeen) <= connectedPeersSize
}

// recordSockets records the peers of a list of sockets.
func (c *connectedPeers) recordSockets(open []sockdiag.Socket) {
	now := time.Now()
	c.known = now.Sub(c.read) < connectedPeersGap
	if !c.known {
		return
	}
	// The list replaces all peers except those in the latest reading of the seen sets.
	maps.DeleteFunc(c.lastSeen, func(_ netip.Addr, at time.Time) bool { return at.Before(c.read) })
	for _, s := range open {
		if len(c.lastSeen) <= connectedPeersSize {
			c.lastSeen[s.Remote.Addr()] = now
		}
	}
	c.known = len(c.lastSeen) <= connectedPeersSize
}

// noneConnected reports whether it is certain that no open connection depends on a revoked permission.
func (ns *Namespace) noneConnected(spec Spec, revocation ruleset.Revocation) bool {
	c := &ns.connectedPeers
	upToDate := c.known && time.Since(c.read) < connectedPeersGap
	if revocation.All || spec.Redirected || !upToDate {
		return false
	}
	name := cmp.Or(ns.fallback[TableName], TableName)
	t := ruleset.FindTable(ns.have, &Table{Place: InWorkload, Family: FamilyINet, Name: name})
	// A peer that connected since the last reading is missing from lastSeen, so the seen sets are checked too.
	var exact []permissionKey             // revoked ports, whose keys can be looked up
	wholePeers := map[*Set][]netip.Addr{} // peers whose permissions were revoked for all ports, by seen set
	revoked := []struct {
		dir      policy.Direction
		accesses []ruleset.Access
	}{{policy.Egress, revocation.Egress}, {policy.Ingress, revocation.Ingress}}
	for _, side := range revoked {
		for _, k := range side.accesses {
			if !k.Includes(identity.TCP) {
				continue
			}
			if _, connected := c.lastSeen[k.Peer]; connected || t == nil {
				return false
			}
			seenName := flowlog.LogKey{Peer: k.Peer, Dir: side.dir}.Set()
			seen := t.Set(seenName)
			spare := t.Set(nftnames.SpareSet(seenName))
			switch {
			case seen == nil || spare == nil:
				return false
			case !k.WholePeer():
				exact = append(exact, permissionKey{t, seen, k}, permissionKey{t, spare, k})
			case c.seen > connectedPeersScan: // listing sockets costs less than scanning the set
				return false
			default:
				wholePeers[seen] = append(wholePeers[seen], k.Peer)
				wholePeers[spare] = append(wholePeers[spare], k.Peer)
			}
		}
	}
	for s, peers := range wholePeers {
		if ns.mayHavePeer(t, s, peers) {
			return false
		}
	}
	seenKeys, err := hasElements(ns.workloadSock, exact)
	return err == nil && len(seenKeys) == 0
}

// mayHavePeer reports whether a seen set has an element for one of the peers, or cannot be read.
func (ns *Namespace) mayHavePeer(t *Table, s *Set, peers []netip.Addr) bool {
	elements, err := ns.dynamicElements(t, s)
	isOfPeer := func(e Element) bool { return slices.Contains(peers, ruleset.ReadAccess(s, e).Peer) }
	return err != nil || slices.ContainsFunc(elements, isOfPeer)
}
