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

// connectedPeers is with whom a workload may have TCP connections open. To list them the kernel walks those of the whole
// machine, for milliseconds, and most peers that go never were in touch with most workloads that allowed them.
//
// It is the peers of the last list, and who was met since: an element of the seen sets stays for a minute, and a
// [Meter] reads them several times in one.
type connectedPeers struct {
	known bool
	with  map[netip.Addr]time.Time // when the latest reading or list had them
	read  time.Time                // the latest reading
	seen  int                      // elements of the seen sets at that reading
}

const (
	// connectedPeersGap is how old a reading may be: what came after it is still in the sets.
	connectedPeersGap = nftnames.SeenTime / 2
	// connectedPeersSize bounds how many peers are remembered. Who has more is looked at each time.
	connectedPeersSize = 4096
	// connectedPeersScan is the size up to which reading the seen sets costs less than listing sockets.
	connectedPeersScan = 1024
)

// met is called by a Meter with who is in the seen sets; whole: and nobody found no room there.
func (ns *Namespace) met(seen map[flowlog.UsageKey]flowlog.UsageCount, whole bool) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.connectedPeers.met(seen, whole)
}

func (c *connectedPeers) met(seen map[flowlog.UsageKey]flowlog.UsageCount, whole bool) {
	now := time.Now()
	c.known = c.known && whole && now.Sub(c.read) < connectedPeersGap
	if c.with == nil {
		c.with = map[netip.Addr]time.Time{}
	}
	if !c.known {
		clear(c.with)
	}
	for k := range seen {
		if identity.Protocol(k.Protocol) == identity.TCP && len(c.with) <= connectedPeersSize {
			c.with[k.Addr] = now
		}
	}
	c.read, c.seen = now, len(seen)
	c.known = c.known && len(c.with) <= connectedPeersSize
}

// listed is told what is open.
func (c *connectedPeers) listed(open []sockdiag.Socket) {
	now := time.Now()
	if c.known = now.Sub(c.read) < connectedPeersGap; !c.known {
		return
	}
	maps.DeleteFunc(c.with, func(_ netip.Addr, at time.Time) bool { return at.Before(c.read) })
	for _, s := range open {
		if len(c.with) <= connectedPeersSize {
			c.with[s.Remote.Addr()] = now
		}
	}
	c.known = len(c.with) <= connectedPeersSize
}

// noneConnected says that no connection stands on what was revoked: with none of those peers was one open, and none
// has begun since.
func (ns *Namespace) noneConnected(spec Spec, gone ruleset.Revocation) bool {
	c := &ns.connectedPeers
	if gone.All || spec.Redirected || !c.known || time.Since(c.read) >= connectedPeersGap {
		return false
	}
	t := ruleset.FindTable(ns.have, &Table{Place: InWorkload, Family: FamilyINet, Name: cmp.Or(ns.fallback[TableName], TableName)})
	var since []rightIn
	peers := map[*Set][]netip.Addr{} // that lost every port
	for i, rights := range [][]ruleset.Access{gone.Egress, gone.Ingress} {
		for _, k := range rights {
			if !k.Includes(identity.TCP) {
				continue
			}
			if _, met := c.with[k.Peer]; met || t == nil {
				return false
			}
			s := t.Set(flowlog.LogKey{Peer: k.Peer, Dir: []policy.Direction{policy.Egress, policy.Ingress}[i]}.Set())
			if s == nil || k.WholePeer() && c.seen > connectedPeersScan {
				return false
			}
			if k.WholePeer() {
				peers[s] = append(peers[s], k.Peer)
			} else {
				since = append(since, rightIn{t, s, k})
			}
		}
	}
	for s, list := range peers {
		seen, err := ns.remembered(t, s)
		if err != nil || slices.ContainsFunc(seen, func(e Element) bool { return slices.Contains(list, ruleset.ReadAccess(s, e).Peer) }) {
			return false
		}
	}
	found, err := hasElements(ns.in, since)
	return err == nil && len(found) == 0
}
