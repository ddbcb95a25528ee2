package flowlog

import (
	"net/netip"
)

// heavyHitters finds the addresses with the most elements of a set, in one pass and constant memory. It contains every
// address that has more than 1/heavyHittersKept of them, with a lower bound of its count.
//
// Source: J. Misra, D. Gries, Finding repeated elements (1982).
type heavyHitters map[netip.Addr]int

const heavyHittersKept = 16

func (h heavyHitters) add(a netip.Addr) {
	if _, there := h[a]; there || len(h) < heavyHittersKept-1 {
		h[a]++
		return
	}
	for b := range h {
		if h[b]--; h[b] == 0 {
			delete(h, b)
		}
	}
}

// most returns the address with the highest count, and that count.
func (h heavyHitters) most() (who netip.Addr, n int) {
	for a, m := range h {
		if m > n || m == n && a.Less(who) {
			who, n = a, m
		}
	}
	return who, n
}
