package rulesettest

import (
	"fmt"
	"math/rand/v2"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// RandomSpec returns a random spec. It draws from few addresses and ports, so that specs overlap a lot.
func RandomSpec(rnd *rand.Rand, host string) ruleset.Spec {
	side := func() policy.Side {
		s := policy.Side{Isolated: rnd.IntN(4) != 0}
		var entries, deniedEntries []policy.Entry
		for n := range 2 * rnd.IntN(12) {
			denied := n%2 == 1
			if !denied && !s.Isolated || denied && rnd.IntN(3) == 0 {
				continue
			}
			peer := fmt.Sprintf("10.0.%d.%d/%d", rnd.IntN(2), rnd.IntN(8), []int{32, 32, 30, 24}[rnd.IntN(4)])
			if rnd.IntN(3) == 0 {
				peer = fmt.Sprintf("fd00::%x/%d", rnd.IntN(8), []int{128, 126, 64}[rnd.IntN(3)])
			}
			proto := []identity.Protocol{0, identity.TCP, identity.UDP, identity.ICMP, identity.ICMPv6, identity.SCTP, 47}[rnd.IntN(7)]
			from := uint16(rnd.IntN(9))
			to := from + uint16(rnd.IntN(4))
			switch {
			case proto == 0:
				from = 0
				to = 0
			case rnd.IntN(3) == 0:
				from = 0
				to = 65535
			}
			p := netip.MustParsePrefix(peer).Masked()
			e := policy.Entry{Peer: p, Protocol: proto, Port: from, EndPort: to}
			if rnd.IntN(8) == 0 {
				e.Port = 0
				e.EndPort = 65535
				e.EndProtocol = e.Protocol + identity.Protocol(rnd.IntN(80)+1)
			}
			if denied {
				deniedEntries = append(deniedEntries, e)
			} else {
				entries = append(entries, e)
			}
		}
		s.Entries = policy.ListOf(entries...)
		s.Denied = policy.ListOf(deniedEntries...)
		return s
	}
	return ruleset.Spec{Mode: policy.Mode(rnd.IntN(3)), Sides: policy.Sides{Egress: side(), Ingress: side()}, Interfaces: []ruleset.Interface{Interface(host)}}
}

// LargeSpec returns a spec with 10,000 peers in each direction, without the first less of egress.
func LargeSpec(less int) ruleset.Spec {
	e := sample.Many(10000)
	return ruleset.Spec{Mode: policy.Enforce, Sides: sample.Both(sample.Egress(e[less:]...), sample.Ingress(e...)), Interfaces: []ruleset.Interface{Interface("host0")}}
}
