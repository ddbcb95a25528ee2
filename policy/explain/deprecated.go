package explain

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// HostPeer returns the native peer for an address of the API server or of a node. It selects all nodes,
// because the node at the other end changes when pods move.
func HostPeer(v *identity.View, a netip.Addr, port uint16) (policy.Peer, bool) {
	return permit.HostPeer(v, a, port)
}
