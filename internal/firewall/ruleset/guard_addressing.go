package ruleset

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// addressingRules accept the IPv4 packets that a workload sends before it uses an address: DHCP (RFC 2131), and ARP
// probes (RFC 5227) for its own addresses. A probe for another address would keep its owner from using it. See
// unaddressedRules for IPv6.
func (g guard) addressingRules(add func(string, ...nft.Clause)) {
	nobody := netip.IPv4Unspecified()
	for _, a := range g.addrs(false) {
		add("ARP probe", g.etherType(0x0806), arpFrom(g.ifc.MAC, nobody), arpTarget(a), Accept())
	}
	add("DHCP", g.etherType(0x0800), saddrIs(nobody), toDHCP(false), Accept())
}

// arpTarget matches the target address of an ARP packet.
func arpTarget(a netip.Addr) nft.Clause {
	return nft.Clause{Text: "arp daddr ip " + a.String(), Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 24, 4), Equal(a.AsSlice()...)}}
}

// renewalRules accept the DHCP broadcasts that a client sends if its server does not respond to a renewal.
func renewalRules(add func(string, ...nft.Clause)) {
	add("DHCP", Family{Netdev: true}.family(""), toDHCP(false), Accept())
	add("DHCPv6", Family{V6: true, Netdev: true}.family(""), toDHCP(true), Accept())
}

// toDHCP matches a client's message to all servers on its network.
func toDHCP(v6 bool) nft.Clause {
	to, offset, from, server, name := netip.AddrFrom4([4]byte{255, 255, 255, 255}), uint32(16), byte(68), byte(67), "ip"
	if v6 { // RFC 8415, 7.1
		to, offset, from, server, name = netip.MustParseAddr("ff02::1:2"), 24, 34, 35, "ip6"
	}
	high := byte(0)
	if v6 {
		high = 2 // 546 and 547
	}
	port := func(low byte) int { return int(high)<<8 | int(low) }
	c := nft.Clause{Text: fmt.Sprintf("%s daddr %s udp sport %d udp dport %d", name, to, port(from), port(server)),
		Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, offset, uint32(to.BitLen()/8)), Equal(to.AsSlice()...)}}
	c.Exprs = append(c.Exprs, L4(identity.UDP, "").Exprs...)
	c.Exprs = append(c.Exprs, payload(expr.PayloadBaseTransportHeader, 0, 2), Equal(high, from),
		payload(expr.PayloadBaseTransportHeader, 2, 2), Equal(high, server))
	return c
}

// OverlooksTags reports whether the kernel skips a VLAN tag if one load covers both the source MAC and the EtherType,
// as Linux 6.5.0 to 6.5.6 do. Tags then need rules of their own.
var OverlooksTags = sync.OnceValue(func() bool {
	var u unix.Utsname
	return unix.Uname(&u) == nil && overlooked(unix.ByteSliceToString(u.Release[:]))
})

func overlooked(release string) bool {
	patch, of65 := strings.CutPrefix(release, "6.5.")
	n := 0
	_, err := fmt.Sscanf(patch, "%d", &n)
	return of65 && err == nil && n <= 6
}

// tagRules catch tagged frames on kernels where ownFrame would match them.
func (g guard) tagRules(add func(string, ...nft.Clause)) {
	if !OverlooksTags() {
		return
	}
	add("VLAN tag", g.etherType(0x8100), GoTo("spoof"))
	add("VLAN tag", g.etherType(0x88a8), GoTo("spoof"))
}
