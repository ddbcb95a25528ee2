package flowlog

import (
	"net/netip"
)

// heavyHitters finds the addresses that occur most often in a set, in one pass and constant memory. It contains every
// address whose share exceeds 1/heavyHittersKept, with a lower bound of its count.
//
// Source: J. Misra, D. Gries, Finding repeated elements (1982).
type heavyHitters map[netip.Addr]int

const heavyHittersKept = 16

func (h heavyHitters) add(a netip.Addr) {
	if _, known := h[a]; known || len(h) < heavyHittersKept-1 {
		h[a]++
		return
	}
	for b := range h {
		h[b]--
		if h[b] == 0 {
			delete(h, b)
		}
	}
}

// top returns the address with the highest count, and that count.
func (h heavyHitters) top() (addr netip.Addr, highest int) {
	for a, count := range h {
		winsTie := count == highest && a.Less(addr)
		if count > highest || winsTie {
			addr = a
			highest = count
		}
	}
	return addr, highest
}
