package state

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// NodeState says whether policies decide about the calls of a workload's own node.
type NodeState uint8

// The values of a NodeState.
const (
	NodeOpen   NodeState = iota // the built-in rule applies, or the daemon's configuration has removed it for all
	NodeTried                   // a shadow has allowNode: false
	NodeClosed                  // an active policy has
)

// NodeStateOf returns the state of a workload. A quarantine does not change it.
func (s *State) NodeStateOf(w *identity.Workload) NodeState {
	switch shadows := s.Policies.Shadows; {
	case s.View.NoNode:
	case s.Policies.Set.ClosesNode(w) != nil:
		return NodeClosed
	case shadows != nil && shadows.Set.ClosesNode(w) != nil:
		return NodeTried
	}
	return NodeOpen
}

// DeniedToNode returns the ports of a workload that the containers in its node's network may not call.
func DeniedToNode(set *policy.Set, view *identity.View, w *identity.Workload) (denied portset.Set) {
	node := identity.Peer{Kind: identity.Node, InContainer: true}
	if addrs := view.NodeOf(w); len(addrs) > 0 {
		node.Addr = addrs[0]
	}
	for _, r := range set.End(view, w, policy.Ingress).Rulings(node, nil) {
		if !r.Allow {
			denied = denied.Or(r.Ports)
		}
	}
	return denied
}
