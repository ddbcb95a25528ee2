// Package subnet computes the addresses of a block, the next free block, and link-local addresses.
package subnet

import (
	"net"
	"net/netip"
)

// LinkLocal returns the IPv6 link-local address that is derived from a MAC address (RFC 4291, appendix A). The result
// is invalid unless the MAC has six bytes.
func LinkLocal(mac net.HardwareAddr) netip.Addr {
	if len(mac) != 6 {
		return netip.Addr{}
	}
	return netip.AddrFrom16([16]byte{0xfe, 0x80, 8: mac[0] ^ 2, 9: mac[1], 10: mac[2], 11: 0xff,
		12: 0xfe, 13: mac[3], 14: mac[4], 15: mac[5]})
}

// Nth returns the address at offset n from the start of a block.
func Nth(block netip.Prefix, n int) netip.Addr {
	return add(block.Addr(), len(block.Addr().AsSlice())-1, n)
}

// Free returns the first block that contains no used address. It checks at most tries consecutive blocks of the same
// size, beginning with start.
func Free[V any](start netip.Prefix, tries int, used map[netip.Addr]V) (netip.Prefix, bool) {
	block := start
	for range tries {
		if !containsAny(block, used) {
			return block, true
		}
		last := block.Bits() - 1 // adding 1 at the last bit of the prefix gives the next block
		block = netip.PrefixFrom(add(block.Addr(), last/8, 1<<(7-last%8)), block.Bits())
	}
	return netip.Prefix{}, false
}

func containsAny[V any](block netip.Prefix, addrs map[netip.Addr]V) bool {
	for a := range addrs {
		if block.Contains(a) {
			return true
		}
	}
	return false
}

// add adds n to the byte of an address at index at, and carries over into the preceding bytes.
func add(a netip.Addr, at, n int) netip.Addr {
	b := a.AsSlice()
	for i := at; i >= 0 && n > 0; i-- {
		n += int(b[i])
		b[i] = byte(n)
		n >>= 8
	}
	a, _ = netip.AddrFromSlice(b)
	return a
}
