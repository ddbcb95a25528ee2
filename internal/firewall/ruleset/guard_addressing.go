package ruleset

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// addressingRules accept the IPv4 packets that a workload sends before it uses an address: DHCP (RFC 2131), and ARP
// probes (RFC 5227) for its own addresses. A probe for another address would keep its owner from using it. See
// unaddressedRules for IPv6.
func (g guard) addressingRules(add addFunc) {
	unspecified := netip.IPv4Unspecified()
	for _, a := range g.addrs(ipv4) {
		add("ARP probe", g.etherType(unix.ETH_P_ARP), arpFrom(g.ifc.MAC, unspecified), arpTarget(a), Accept())
	}
	add("DHCP", g.etherType(unix.ETH_P_IP), saddrIs(unspecified), toDHCP(ipv4), Accept())
}

// arpTarget matches the target address of an ARP packet.
func arpTarget(a netip.Addr) nft.Clause {
	return nft.Clause{
		Text:  "arp daddr ip " + a.String(),
		Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 24, 4), Equal(a.AsSlice()...)},
	}
}

// renewalRules accept the DHCP broadcasts that a client sends if its server does not respond to a renewal.
func renewalRules(add addFunc) {
	add("DHCP", Family{Netdev: true}.family(""), toDHCP(ipv4), Accept())
	add("DHCPv6", Family{V6: true, Netdev: true}.family(""), toDHCP(ipv6), Accept())
}

// toDHCP matches a client's message to all servers on its network.
func toDHCP(v6 bool) nft.Clause {
	to := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	client := uint16(68)
	server := uint16(67)
	if v6 { // RFC 8415, 7.1
		to = netip.MustParseAddr("ff02::1:2")
		client = 546
		server = 547
	}
	daddr := Family{V6: v6}.DstAddr()
	return nft.Clause{
		Text: fmt.Sprintf("%s %s udp sport %d udp dport %d", daddr.Text, to, client, server),
		Exprs: []expr.Any{
			daddr.Load(1), Equal(to.AsSlice()...),
			load(expr.MetaKeyL4PROTO), Equal(byte(identity.UDP)),
			SrcPort("udp").Load(1), equal16(client),
			DstPort("udp").Load(1), equal16(server),
		},
	}
}

// OverlooksTags reports whether the kernel skips a VLAN tag if one load covers both the source MAC and the EtherType,
// as Linux 6.5.0 to 6.5.6 do. Tags then need rules of their own.
var OverlooksTags = sync.OnceValue(func() bool {
	var u unix.Utsname
	return unix.Uname(&u) == nil && releaseOverlooksTags(unix.ByteSliceToString(u.Release[:]))
})

func releaseOverlooksTags(release string) bool {
	patch, is65 := strings.CutPrefix(release, "6.5.")
	n := 0
	_, err := fmt.Sscanf(patch, "%d", &n)
	return is65 && err == nil && n <= 6
}

// tagRules catch tagged frames on kernels where ownFrame would match them.
func (g guard) tagRules(add addFunc) {
	if !OverlooksTags() {
		return
	}
	add("VLAN tag", g.etherType(unix.ETH_P_8021Q), GoTo("spoof"))
	add("VLAN tag", g.etherType(unix.ETH_P_8021AD), GoTo("spoof"))
}

// grantedSet returns the set of additional source addresses that an operator granted. The key is source . destination,
// and every element covers all destinations. The second field exists only because an interval set with a single field
// would need a different encoding.
func (s Family) grantedSet(spec Spec) *nft.Set {
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if s.V6 {
		all = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	var spans []span
	for _, block := range spec.Sources {
		if block.Addr().Is6() == s.V6 {
			spans = append(spans, span{block.Masked().Addr(), netipx.PrefixLastIP(block)})
		}
	}
	var p KeyBuilder
	for _, sp := range union(spans) {
		p.Addr(sp.lo)
		p.Addr(all.Addr())
		p.Done()
		p.Addr(sp.hi)
		p.Addr(netipx.PrefixLastIP(all))
		p.Done()
	}
	return &nft.Set{
		Name:     "granted" + s.Digit(),
		Key:      nft.Key{s.AddrPart(), s.AddrPart()},
		Interval: true,
		Members:  p.Keys(true),
	}
}

// grantRules add the rules that treat packets from granted addresses as the workload's own. They must follow the check
// of the source MAC.
func (g guard) grantRules(add addFunc, next4 nft.Clause) {
	if len(g.spec.Sources) == 0 {
		return
	}
	v4 := frameFamilies[0]
	v6 := frameFamilies[1]
	add("", g.etherType(unix.ETH_P_IP), v4.typedPair().In("granted4"), next4)
	if !g.spec.IPv6Later {
		granted := v6.typedPair().In("granted6")
		solicitation := v6.ICMPType(routerSolicit, neighbourSolicit)
		add("a solicitation would claim the granted address", g.etherType(unix.ETH_P_IPV6), granted, solicitation, GoTo("spoof"))
		add("", g.etherType(unix.ETH_P_IPV6), granted, GoTo("sent6"))
	}
}

func (s Family) addrPair() Lookup { return s.Key(s.SrcAddr(), s.DstAddr()) }

// typedPair returns the same key as addrPair, for a rule that has already matched the EtherType.
func (s Family) typedPair() Lookup { return s.known().Key(s.SrcAddr(), s.DstAddr()) }
