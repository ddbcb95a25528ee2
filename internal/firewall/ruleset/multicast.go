package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// igmpQuery is the type of a membership query (RFC 3376, 4).
const igmpQuery = 0x11

// multicastRules accept, without recording them, group membership messages and the looped-back copy of the workload's
// own multicast or broadcast. They come just before the rules that record or deny a packet, so they add no cost for
// known peers. MLD is in AlwaysRules.
func (w chainBuilder) multicastRules(add addFunc) {
	s := w.Family
	s.familyKnown = false
	switch {
	case s.V6: // IGMP exists only in IPv4
	case w.out():
		add("group membership", s.igmp(), notQuery(), Accept())
	default:
		add("group membership", s.igmp(), Accept())
	}
	if !w.out() && !w.spec.machine {
		notUnicast := nft.Clause{
			Text:  "meta pkttype != host",
			Exprs: []expr.Any{load(expr.MetaKeyPKTTYPE), Unequal(unix.PACKET_HOST)},
		}
		add("looped-back multicast or broadcast", notUnicast, s.Key(s.SrcAddr()).In("own"+s.Digit()), Accept())
	}
}

// ownSet returns the set of the workload's addresses of one family.
func (s Family) ownSet(spec Spec) *nft.Set {
	var addrs []netip.Addr
	for _, ifc := range spec.Interfaces {
		addrs = append(addrs, guard{spec: spec, ifc: ifc}.addrs(s.V6)...)
	}
	return s.addrSet("own", addrs, nil)
}

// addrSet returns a set of the addresses of this family, without those in except.
func (s Family) addrSet(name string, addrs, except []netip.Addr) *nft.Set {
	var p KeyBuilder
	for _, a := range addrs {
		if a.Is6() == s.V6 && !slices.Contains(except, a) {
			p.Addr(a)
			p.Done()
		}
	}
	return &nft.Set{Name: name + s.Digit(), Key: nft.Key{s.AddrPart()}, Members: p.Keys(false)}
}

// igmp matches IGMP messages that are sent to a group and cannot leave the link.
func (s Family) igmp() nft.Clause {
	exprs := append(s.family("").Exprs,
		payload(expr.PayloadBaseNetworkHeader, 8, 2), Equal(1, unix.IPPROTO_IGMP),
		payload(expr.PayloadBaseNetworkHeader, 16, 4), Mask(0xf0, 0, 0, 0), Equal(224, 0, 0, 0))
	return nft.Clause{Text: "ip ttl 1 ip protocol igmp ip daddr 224.0.0.0/4", Exprs: exprs}
}

// notQuery excludes IGMP queries: a bridge forwards all groups to the port of a querier.
func notQuery() nft.Clause {
	return nft.Clause{
		Text:  "igmp type != membership-query",
		Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 1), Unequal(igmpQuery)},
	}
}

func multicastFrame() nft.Clause {
	return nft.Clause{
		Text:  "meta pkttype multicast",
		Exprs: []expr.Any{load(expr.MetaKeyPKTTYPE), Equal(unix.PACKET_MULTICAST)},
	}
}
