package policycmd

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// outsideHost is a peer outside that can call a service, or that the service can call.
type outsideHost struct {
	Peer   string   `json:"peer"` // "world", an address, a block or a DNS name
	Except []string `json:"except,omitempty"`
	Ports  []string `json:"ports"`
}

// outsideHosts lists the outside peers of one direction. They have no policy of their own, so the service's permissions
// decide.
func outsideHosts(permissions []api.Permission, d policy.Direction) (hosts []outsideHost) {
	for _, p := range permissions {
		if p.Direction != d.String() {
			continue
		}
		if p.Peer == "anyone" { // the end blocks nothing
			return []outsideHost{{Peer: policy.NetworkWorld, Ports: []string{portset.All.Text()}}}
		}
		if !isOutside(p.Peer) {
			continue
		}

		i := slices.IndexFunc(hosts, func(h outsideHost) bool { return h.Peer == p.Peer && slices.Equal(h.Except, p.Except) })
		if i < 0 {
			hosts = append(hosts, outsideHost{p.Peer, p.Except, []string{p.Ports}})
		} else if !slices.Contains(hosts[i].Ports, p.Ports) {
			hosts[i].Ports = append(hosts[i].Ports, p.Ports)
		}
	}
	return hosts
}

// isOutside reports whether a peer is the world, an address, a block or a DNS name.
func isOutside(peer string) bool {
	_, notBlock := netip.ParsePrefix(peer)
	_, notAddr := netip.ParseAddr(peer)
	isName := strings.Contains(peer, ".") && !strings.ContainsAny(peer, "/: ")
	return peer == policy.NetworkWorld || notBlock == nil || notAddr == nil || isName
}
