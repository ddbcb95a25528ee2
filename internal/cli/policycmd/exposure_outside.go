package policycmd

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// anyAddress is the peer "world" in a list of outside hosts.
const anyAddress = "any address"

// outsideHosts lists the outside peers of one direction with their ports. They have no policy of their own, so the
// service's permissions decide.
func outsideHosts(permissions []api.Permission, d policy.Direction) string {
	var peers []string
	ports := map[string][]string{}
	for _, p := range permissions {
		if p.Direction != d.String() {
			continue
		}
		if p.Peer == "anyone" { // the end blocks nothing
			return anyAddress + " (" + portset.All.Text() + ")"
		}
		if !isOutside(p.Peer) {
			continue
		}

		peer := p.Peer
		if peer == policy.NetworkWorld {
			peer = anyAddress
		}
		if len(p.Except) > 0 {
			peer += " except " + count.List(p.Except, 3)
		}
		if ports[peer] == nil {
			peers = append(peers, peer)
		}
		if !slices.Contains(ports[peer], p.Ports) {
			ports[peer] = append(ports[peer], p.Ports)
		}
	}

	for i, peer := range peers {
		peers[i] += " (" + strings.Join(ports[peer], ", ") + ")"
	}
	return count.List(peers, 20)
}

// isOutside reports whether a peer is the world, an address, a block or a DNS name.
func isOutside(peer string) bool {
	_, notBlock := netip.ParsePrefix(peer)
	_, notAddr := netip.ParseAddr(peer)
	isName := strings.Contains(peer, ".") && !strings.ContainsAny(peer, "/: ")
	return peer == policy.NetworkWorld || notBlock == nil || notAddr == nil || isName
}
