package gossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// frame is a message with the name of its sender. The name is not authenticated, so node states and policies carry
// their own signatures.
type frame struct {
	from    string
	message []byte
}

// kind returns the type of the message, or 0 if it is empty.
func (f frame) kind() byte {
	if len(f.message) == 0 {
		return 0
	}
	return f.message[0]
}

// frame prefixes a message with the length of this node's name, and the name.
func (g *Cluster) frame(message []byte) []byte {
	out := make([]byte, 0, 1+len(g.config.Node)+len(message))
	out = append(out, byte(len(g.config.Node)))
	out = append(out, g.config.Node...)
	return append(out, message...)
}

func readFrame(b []byte) (frame, error) {
	if len(b) < 1 || len(b) < 1+int(b[0]) {
		return frame{}, fmt.Errorf("gossip: frame of %d bytes ends within its sender's name: %w", len(b), errMalformed)
	}
	nameEnd := 1 + int(b[0])
	return frame{from: string(b[1:nameEnd]), message: append([]byte(nil), b[nameEnd:]...)}, nil
}

// NotifyMsg is called by memberlist with a message of another node.
func (g *Cluster) NotifyMsg(b []byte) {
	f, err := readFrame(b)
	if err != nil {
		g.refuse("", err)
		return
	}
	select {
	case g.inbox.of(f.message) <- f:
	default:
		g.counts.Overflow.Add(1)
	}
}

// LocalState is called by memberlist for its state exchange over TCP. It returns only a summary, never the state.
func (g *Cluster) LocalState(bool) []byte { return g.frame(g.State.Summary()) }

// MergeRemoteState is called by memberlist with the other node's LocalState.
func (g *Cluster) MergeRemoteState(b []byte, _ bool) {
	if len(b) > 0 {
		g.NotifyMsg(b)
	}
}

// NodeMeta is called by memberlist.
func (g *Cluster) NodeMeta(limit int) []byte {
	m := g.ownMeta
	if g.leaving.Load() {
		m.Leaving = true
		m.Last = g.State.Version(g.config.Node, Endpoints)
	}
	return sealMeta(g.config.Node, m, g.config.Key, limit)
}

// NotifyAlive is called by memberlist, under its lock, before it accepts a member. The member's metadata must be signed
// with the key that is pinned for its name.
func (g *Cluster) NotifyAlive(n *memberlist.Node) error {
	g.ticks.wake() // memberlist may broadcast the update
	err := g.admitMember(n)
	if err != nil {
		g.refuse(n.Name, fmt.Errorf("member %q at %s: %w", n.Name, n.Address(), err))
	}
	return err
}

// admitMember verifies the metadata of a member and pins its key. It may evict a node that is gone to make room.
func (g *Cluster) admitMember(n *memberlist.Node) error {
	if g.knowsMeta(n.Name, n.Meta) {
		return nil
	}
	m, err := openMeta(n.Name, n.Meta)
	if err != nil {
		return err
	}
	if n.Name == g.config.Node {
		ownKey := g.config.Key.Public().(ed25519.PublicKey)
		// An announcement at this node's own address is left from the machine that it has replaced. memberlist refutes it.
		if !ownKey.Equal(ed25519.PublicKey(m.Key)) && !g.isAdvertised(addressOf(n)) {
			return fmt.Errorf("it goes by this node's name and shows another key: %w", errImpostor)
		}
		return nil
	}
	if err := errors.Join(g.makeRoom(n.Name), g.isForgotten(n.Name, m.Key)); err != nil {
		return err
	}
	if err := g.State.Pin(n.Name, m.Key); err != nil {
		return &keyError{owner: n.Name, error: err}
	}
	return nil
}

// isAdvertised reports whether an address is the one that this node advertises.
func (g *Cluster) isAdvertised(at netip.AddrPort) bool {
	self := g.member(g.config.Node)
	return self != nil && addressOf(self) == at
}
