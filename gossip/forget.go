package gossip

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// ClassForget is the class of the replicated keys that remove nodes permanently. The key is the name of a node, and the
// value is its public key. A reinstalled machine has another key, so it can rejoin under the same name.
const ClassForget = "forget"

// ErrForgotten reports that a node was permanently removed from the cluster.
var ErrForgotten = errors.New("the cluster has forgotten it")

// Forget removes all data about a node that is not alive. To keep it from rejoining, the caller must also write a key
// of [ClassForget].
func (g *Cluster) Forget(node string) {
	g.mu.Lock()
	if info := g.nodes[node]; info != nil && info.status != Alive {
		delete(g.nodes, node)
	}
	g.mu.Unlock()
	g.State.Forget(node)
	g.alarms.forget(node)
}

// isForgotten returns an error if the node with that key was removed permanently.
func (g *Cluster) isForgotten(node string, key ed25519.PublicKey) error {
	if rec, gone := g.State.Get(ClassForget, node); gone && bytes.Equal(rec.Value, key) {
		return fmt.Errorf("%w; let it back with: %s", ErrForgotten, command.ReadmitNode(node))
	}
	return nil
}
