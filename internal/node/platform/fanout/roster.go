package fanout

import (
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// Presence is the relation of a node to the cluster.
type Presence int

const (
	// NodeRemoved means that nothing is expected from the node any more: it has left or was forgotten, or it does not answer
	// and Kubernetes has deleted it, is about to and has drained it, or runs no daemon on it. An unknown
	// name counts as removed too.
	NodeRemoved Presence = iota
	// NodeMissing means that the node should answer and does not.
	NodeMissing
	// NodePresent means that the node is this one or a live member, whatever Kubernetes reports about it.
	NodePresent
)

// Roster is the membership at one moment. It is the only definition of [Presence]: queries, identities, gossip and
// alerts all use it.
type Roster struct {
	alive, down []string // as in [Transport]; alive starts with this node
	members     map[string]Presence
	forgotten   func(node string) bool

	view     *identity.View // nil without an API server
	removes  func(node string) bool
	noDaemon func() map[string]string
}

// Roster returns the current membership.
func (h *Hub) Roster() *Roster {
	r := &Roster{alive: []string{h.self}, members: map[string]Presence{}, forgotten: h.forgotten, removes: h.removes}
	if h.transport != nil {
		var others []string
		others, r.down = h.transport.Peers()
		r.alive = append(r.alive, others...)
	}
	for _, node := range r.down {
		r.members[node] = NodeMissing
	}
	for _, node := range r.alive {
		r.members[node] = NodePresent
	}

	if h.kubernetes != nil {
		r.view = h.kubernetes.View()
		r.noDaemon = sync.OnceValue(func() map[string]string { return state.NodesWithoutDaemon(r.view) })
	}
	return r
}

// Of reports whether a node is present, missing or removed.
func (r *Roster) Of(node string) Presence {
	inGossip := r.members[node]
	if inGossip == NodePresent || r.view == nil {
		return inGossip
	}
	if r.removes(node) || r.noDaemon()[node] != "" {
		return NodeRemoved
	}
	if _, listed := r.view.Nodes[node]; listed {
		return NodeMissing
	}
	return inGossip
}

// EndOfWait states when a missing node stops holding back services. It suggests no removal, because nothing shows whether
// the machine is gone or only its daemon is down.
func (r *Roster) EndOfWait(node string) string {
	if r.view != nil {
		if _, hasObject := r.view.Nodes[node]; hasObject {
			return "the wait ends once its daemon answers, or Kubernetes no longer has the node"
		}
	}
	return "the wait ends once its daemon answers, or the node is removed from the cluster; see: " + command.ForgetNodeHelp().String()
}

// OfListed is like Of for a node that the inventory lists. Without an API server, only that shows that it still exists.
func (r *Roster) OfListed(node string) Presence {
	if r.view == nil {
		return max(r.members[node], NodeMissing)
	}
	return r.Of(node)
}
