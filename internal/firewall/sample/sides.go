package sample

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Entry returns the permission of an address or a CIDR block.
func Entry(peer string, proto identity.Protocol, from, to uint16) policy.Entry {
	p, err := netip.ParsePrefix(peer)
	if err != nil {
		p = netip.PrefixFrom(netip.MustParseAddr(peer), netip.MustParseAddr(peer).BitLen())
	}
	return policy.Entry{Peer: p, Protocol: proto, Port: from, EndPort: to}
}

// Egress returns sides that isolate only egress, with the given entries.
func Egress(e ...policy.Entry) policy.Sides {
	return policy.Sides{Egress: policy.Side{Isolated: true, Entries: policy.ListOf(e...)}}
}

// Ingress returns sides that isolate only ingress, with the given entries.
func Ingress(e ...policy.Entry) policy.Sides {
	return policy.Sides{Ingress: policy.Side{Isolated: true, Entries: policy.ListOf(e...)}}
}

// Both combines the egress of out with the ingress of in.
func Both(out, in policy.Sides) policy.Sides {
	return policy.Sides{Egress: out.Egress, Ingress: in.Ingress}
}

// Many returns n entries for single addresses of both families.
func Many(n int) []policy.Entry {
	out := make([]policy.Entry, n)
	for i := range out {
		a := netip.AddrFrom4([4]byte{10, 100, byte(i >> 8), byte(i)})
		if i%4 == 3 {
			a = netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x11, 14: byte(i >> 8), 15: byte(i)})
		}
		port := uint16(8080 + i>>16)
		out[i] = policy.Entry{Peer: netip.PrefixFrom(a, a.BitLen()), Protocol: identity.TCP, Port: port, EndPort: port}
	}
	return out
}

// Blocks returns entries for n blocks of each family, of which no two are adjacent.
func Blocks(n int) (out []policy.Entry) {
	for i := range n {
		high, low := byte(i>>7), byte(i<<1)
		for _, p := range []netip.Prefix{
			netip.PrefixFrom(netip.AddrFrom4([4]byte{10, high, low, 0}), 24),
			netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x12, 6: high, 7: low}), 64),
		} {
			out = append(out, policy.Entry{Peer: p, Protocol: identity.UDP, Port: 443, EndPort: 443})
		}
	}
	return out
}

// Shop returns sides with every form of permission.
func Shop() policy.Sides {
	return policy.Sides{
		Egress: policy.Side{
			Isolated: true,
			Entries: policy.ListOf(
				Entry("10.1.0.8", identity.TCP, 6379, 6379),
				Entry("10.1.0.53", identity.UDP, 53, 53),
				Entry("fd00:1::53", identity.UDP, 53, 53),
				Entry("203.0.113.0/24", identity.TCP, 443, 443),
				Entry("203.0.113.0/25", identity.AnyProtocol, 0, 0),
				Entry("10.1.0.8", identity.ICMP, 8, 8),
				Entry("fd00:1::8", identity.ICMPv6, 128, 128),
			),
		},
		Ingress: policy.Side{
			Isolated: true,
			Entries: policy.ListOf(
				Entry("10.1.0.1", identity.AnyProtocol, 0, 0),
				Entry("10.1.0.7", identity.TCP, 8080, 8080),
				Entry("fd00:1::7", identity.TCP, 8080, 8080),
				Entry("10.1.0.0/24", identity.TCP, 9000, 9100),
			),
		},
	}
}

// ShopExact returns sides without CIDR blocks, which is the common case.
func ShopExact() policy.Sides {
	s := Shop()
	s.Ingress.Entries = policy.ListOf(
		Entry("10.1.0.1", identity.AnyProtocol, 0, 0),
		Entry("10.1.0.2", identity.AnyProtocol, 0, 0),
		Entry("10.1.0.7", identity.TCP, 8080, 8080),
	)
	return s
}

// OpenIngress removes the ingress side.
func OpenIngress(s policy.Sides) policy.Sides {
	s.Ingress = policy.Side{}
	return s
}

// OpenEgress removes the egress side.
func OpenEgress(s policy.Sides) policy.Sides {
	s.Egress = policy.Side{}
	return s
}

// WithDenials adds denials to the sides. Some of them overlap the permissions of [Shop].
func WithDenials(s policy.Sides) policy.Sides {
	s.Egress.Denied = policy.ListOf(
		Entry("169.254.169.254", identity.AnyProtocol, 0, 0),
		Entry("10.1.0.8", identity.TCP, 22, 22),
		Entry("203.0.113.64/26", identity.TCP, 443, 443),
		Entry("fd00:1::53", identity.AnyProtocol, 0, 0),
	)
	s.Ingress.Denied = policy.ListOf(
		Entry("10.1.0.0/28", identity.AnyProtocol, 0, 0),
		Entry("10.1.0.7", identity.TCP, 8080, 8080),
		Entry("fd00:1::7", identity.ICMPv6, 128, 128),
	)
	return s
}

// Rejecting makes both sides reject denied connections.
func Rejecting(s policy.Sides) policy.Sides {
	s.Egress.OnDeny = policy.Reject
	s.Ingress.OnDeny = policy.Reject
	return s
}
