package state

import (
	"math"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// EntriesOf returns the entries for some ports of an address. Protocols that a policy cannot name are included only if
// all ports are.
func EntriesOf(a netip.Addr, ports portset.Set, rule string) (out []policy.Entry) {
	peer := identity.Single(a)
	if ports.Equal(portset.All) {
		return []policy.Entry{{Peer: peer, Rule: rule}}
	}

	icmp := identity.ICMP
	if a.Is6() {
		icmp = identity.ICMPv6
	}
	for _, p := range []identity.Protocol{icmp, identity.TCP, identity.UDP, identity.SCTP} {
		last := uint16(math.MaxUint16)
		if p == icmp {
			last = math.MaxUint8
		}
		for _, s := range ports.And(portset.Range(p, 0, last)) {
			out = append(out, policy.Entry{Peer: peer, Protocol: p, Port: s.Low.Port(), EndPort: s.High.Port(), Rule: rule})
		}
	}
	return out
}
