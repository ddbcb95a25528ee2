package sample

import (
	"fmt"
	"math/rand/v2"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BeforeSteps returns the initial sides for [Step]: addresses with ports, and allowed and denied CIDR blocks.
func BeforeSteps() policy.Sides {
	var s policy.Sides
	for i, side := range []*policy.Side{&s.Egress, &s.Ingress} {
		entries := []policy.Entry{Entry("10.9.0.0/16", identity.TCP, 80, 90), Entry("10.0.0.64/26", identity.UDP, 53, 53)}
		for k := range 700 {
			a := netip.AddrFrom4([4]byte{10, 0, byte(k >> 8), byte(k)})
			entries = append(entries, policy.Entry{Peer: identity.Single(a), Protocol: identity.TCP, Port: 80, EndPort: 80})
		}
		*side = policy.Side{Isolated: true, Entries: policy.ListOf(entries...)}
		if i == 0 {
			side.Denied = policy.ListOf(Entry("10.0.1.0/28", identity.TCP, 80, 81))
		}
	}
	return s
}

// Step changes the entries of one or two random addresses. The lists share all other entries with their previous
// versions.
func Step(rnd *rand.Rand, s *policy.Sides) {
	for range 1 + rnd.IntN(2) {
		a := netip.AddrFrom4([4]byte{10, 0, byte(rnd.IntN(2)), byte(rnd.IntN(256))})
		if rnd.IntN(4) == 0 {
			a = netip.AddrFrom16([16]byte{0: 0xfd, 15: byte(rnd.IntN(64))})
		}
		var entries []policy.Entry
		for range rnd.IntN(3) {
			e := policy.Entry{
				Peer:     identity.Single(a),
				Protocol: identity.TCP,
				Port:     uint16(80 + rnd.IntN(3)),
				Rule:     fmt.Sprint(rnd.IntN(2)),
			}
			e.EndPort = e.Port
			switch rnd.IntN(12) {
			case 0:
				e.EndPort += 5
			case 1:
				e.Protocol = identity.AnyProtocol
				e.Port = 0
				e.EndPort = 0
			case 2:
				e.Protocol = identity.UDP
			case 3:
				e.Protocol = identity.ICMP
				e.Port = 8
				e.EndPort = 8
			}
			entries = append(entries, e)
		}
		side := &s.Egress
		if rnd.IntN(2) == 0 {
			side = &s.Ingress
		}
		if rnd.IntN(6) == 0 {
			side.Denied = side.Denied.With(a, entries...)
		} else {
			side.Entries = side.Entries.With(a, entries...)
		}
	}
}

// Unshared returns a copy of a side that shares no memory with it.
func Unshared(s policy.Side) policy.Side {
	s.Entries = policy.ListOf(s.Entries.Slice()...)
	s.Denied = policy.ListOf(s.Denied.Slice()...)
	return s
}
