package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// clash is a live member that is also announced at another address. NotifyAlive has verified that both have the same
// key, so the node has either moved, or was copied together with its state.
type clash struct {
	node        string
	have, other netip.AddrPort
}

// maxClashes limits the clashes that wait for their check. One that lasts is reported again.
const maxClashes = 16

// NotifyConflict is called by memberlist when a node is announced at two addresses. memberlist keeps the first one
// until the node is dead there, so the other is remembered for [Cluster.rejoin].
func (g *Cluster) NotifyConflict(have, other *memberlist.Node) {
	g.mu.Lock()
	if info := g.nodes[have.Name]; info != nil {
		info.announced = addressOf(other)
	}
	g.mu.Unlock()
	select {
	case g.clashes <- clash{node: have.Name, have: addressOf(have), other: addressOf(other)}:
	default:
	}
}

// checkClashes raises an alarm for each node that answers at two addresses, until ctx ends.
func (g *Cluster) checkClashes(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-g.clashes:
			if g.answersAt(c.node, c.have) && g.answersAt(c.node, c.other) {
				reason := fmt.Sprintf("node %q answers at %s and at %s, with the same key, so its state folder was copied; "+
					"give the copy its own name and state", c.node, c.have, c.other)
				g.alarm(Alarm{Node: c.node, Kind: AlarmNameClash, What: reason})
			}
		}
	}
}

func (g *Cluster) answersAt(node string, at netip.AddrPort) bool {
	_, err := g.list.Load().Ping(node, net.UDPAddrFromAddrPort(at))
	return err == nil
}
