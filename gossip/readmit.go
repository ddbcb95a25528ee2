package gossip

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// askIdentity is the request for the signed metadata of a node.
const askIdentity = "identity"

func (g *Cluster) onIdentity(context.Context, string, []byte) ([]byte, error) {
	return g.NodeMeta(memberlist.MetaMaxSize), nil
}

// Readmit replaces the key of a node by that of the machine at an address, and removes the state of the former machine.
// The caller must know from outside the cluster that the node has a new machine, and its address.
//
// The key comes from a connection to that address, because any member can announce a node at any address. Only this
// node's pin changes; each member decides for itself. Readmit fails if no new key of that node answers there.
func (g *Cluster) Readmit(ctx context.Context, node string, at netip.AddrPort) error {
	list := g.list.Load()
	if list == nil || node == g.config.Node {
		return fmt.Errorf("gossip: readmit node %q: %w", node, ErrUnreachable)
	}
	machine := &memberlist.Node{Addr: at.Addr().AsSlice(), Port: at.Port()} // the name still stands for the former one
	signed, err := g.askAt(ctx, list, machine, askIdentity, nil)
	if err != nil {
		return fmt.Errorf("gossip: readmit node %q at %s: %w", node, at, err)
	}
	m, err := openMeta(node, signed)
	if err == nil {
		err = g.isForgotten(node, m.Key)
	}
	if err != nil {
		return fmt.Errorf("gossip: readmit node %q at %s: %w", node, at, err)
	}
	if bytes.Equal(m.Key, g.State.KeyOf(node)) {
		return fmt.Errorf("gossip: readmit node %q at %s: it still has its key", node, at)
	}

	g.mu.Lock()
	if info := g.nodes[node]; info != nil {
		info.meta = nil // it was verified with the former key
	}
	g.State.repin(node, m.Key)
	g.mu.Unlock()
	g.alarms.forget(node)

	if _, err := list.Join([]string{at.String()}); err != nil {
		g.log.Debug("not joined", "seed", at, "err", err) // rejoin tries again
	}
	return nil
}

// repin forgets a node and pins its new key in one step, so that no other key can come in between.
func (s *State) repin(node string, key ed25519.PublicKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(node)
	s.pins[node] = key
}
