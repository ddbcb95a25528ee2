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
	mode := policy.Mode(rnd.IntN(3))
	sides := policy.Sides{Egress: randomSide(rnd), Ingress: randomSide(rnd)}
	return ruleset.Spec{Mode: mode, Sides: sides, Interfaces: []ruleset.Interface{Interface(host)}}
}

func randomSide(rnd *rand.Rand) policy.Side {
	s := policy.Side{Isolated: rnd.IntN(4) != 0}
	var entries, deniedEntries []policy.Entry
	for n := range 2 * rnd.IntN(12) {
		denied := n%2 == 1
		switch {
		case denied && rnd.IntN(3) != 0:
			deniedEntries = append(deniedEntries, randomEntry(rnd))
		case !denied && s.Isolated:
			entries = append(entries, randomEntry(rnd))
		}
	}
	s.Entries = policy.ListOf(entries...)
	s.Denied = policy.ListOf(deniedEntries...)
	return s
}

func randomEntry(rnd *rand.Rand) policy.Entry {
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
	return e
}

// LargeSpec returns a spec with 10,000 peers in each direction, minus the given number of peers omitted from egress.
func LargeSpec(omitted int) ruleset.Spec {
	e := sample.Many(10000)
	return ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.Both(sample.Egress(e[omitted:]...), sample.Ingress(e...)),
		Interfaces: []ruleset.Interface{Interface("host0")},
	}
}
