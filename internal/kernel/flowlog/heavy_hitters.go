package flowlog

import (
	"net/netip"
)

// heavyHitters finds who has most of the elements of a set, in bounded memory and one pass: whoever has more
// than one in heavyHittersKept is in it, with a count that is too low at most.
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

// most is the first of them, and at least how many elements it has.
func (h heavyHitters) most() (who netip.Addr, n int) {
	for a, m := range h {
		if m > n || m == n && a.Less(who) {
			who, n = a, m
		}
	}
	return who, n
}
