package firewall

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// grantedSet holds the source addresses that an operator granted. The destination is part of the key only
// because intervals of a single field have another encoding.
func (s ruleFamily) grantedSet(spec Spec) *Set {
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if s.v6 {
		all = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	var spans []span
	for _, block := range spec.Sources {
		if block.Addr().Is6() == s.v6 {
			spans = append(spans, span{block.Masked().Addr(), nft.LastOf(block)})
		}
	}
	var p packing
	for _, sp := range union(spans) {
		p.addr(sp.lo)
		p.addr(all.Addr())
		p.done()
		p.addr(sp.hi)
		p.addr(nft.LastOf(all))
		p.done()
	}
	return &Set{Name: "granted" + s.digit(), Key: Key{s.addrPart(), s.addrPart()}, Interval: true, Members: p.keys(true)}
}

// grantRules treat packets from granted addresses as the workload's own. They follow the check of the MAC.
func (g guard) grantRules(add func(string, ...nft.Clause), next4 nft.Clause) {
	if len(g.spec.Sources) == 0 {
		return
	}
	v4, v6 := frameFamilies[0], frameFamilies[1]
	add("", g.etherType(unix.ETH_P_IP), v4.typedPair().in("granted4"), next4)
	if !g.spec.IPv6Later {
		granted := v6.typedPair().in("granted6")
		add("would claim the address", g.etherType(unix.ETH_P_IPV6), granted, v6.icmpType(routerSolicit, neighbourAsk), goTo("spoof"))
		add("", g.etherType(unix.ETH_P_IPV6), granted, goTo("sent6"))
	}
}

func (s ruleFamily) addrPair() key { return s.key(s.addr(true), s.addr(false)) }

// typedPair is addrPair after a match of the EtherType.
func (s ruleFamily) typedPair() key { return s.known().key(s.addr(true), s.addr(false)) }
