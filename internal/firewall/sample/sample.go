// Package sample has peers and permissions for the tests of the firewall packages.
package sample

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Crowd returns n addresses of each family that no test workload has.
func Crowd(n int) (out []netip.Addr) {
	for i := range n {
		v4 := netip.AddrFrom4([4]byte{10, 60, byte(i >> 8), byte(i)})
		v6 := netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x60, 14: byte(i >> 8), 15: byte(i)})
		out = append(out, v4, v6)
	}
	return out
}

// Permissions without a peer.
var (
	WebAndDNS = []policy.Entry{{Protocol: identity.TCP, Port: 80, EndPort: 80}, {Protocol: identity.UDP, Port: 53, EndPort: 53}}
	WithHTTPS = append([]policy.Entry{{Protocol: identity.TCP, Port: 443, EndPort: 443}}, WebAndDNS...)
	AllPorts  = []policy.Entry{{}}
	// PortRanges overlap, and include WebAndDNS.
	PortRanges = []policy.Entry{
		{Protocol: identity.TCP, Port: 70, EndPort: 85},
		{Protocol: identity.TCP, Port: 81, EndPort: 90},
		{Protocol: identity.UDP, EndPort: 65535},
	}
	WithPing = append([]policy.Entry{
		{Protocol: identity.ICMP, Port: 8, EndPort: 8},
		{Protocol: identity.ICMPv6, Port: 128, EndPort: 128},
	}, PortRanges...)
)

// Permit returns an entry for each combination of peer and permission.
func Permit(permissions []policy.Entry, peers ...netip.Addr) (out []policy.Entry) {
	for _, a := range peers {
		for _, e := range permissions {
			e.Peer = identity.Single(a)
			out = append(out, e)
		}
	}
	return out
}
