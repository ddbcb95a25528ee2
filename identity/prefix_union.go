package identity

import (
	"encoding/binary"
	"net/netip"
	"slices"
)

// Union sorts masked prefixes and removes those that another one contains.
func Union(prefixes []netip.Prefix) []netip.Prefix {
	sorted := slices.Clone(prefixes)
	sortPrefixes(sorted)
	out := sorted[:0] // filters the copy in place
	for _, p := range sorted {
		if n := len(out); n == 0 || !out[n-1].Overlaps(p) {
			out = append(out, p)
		}
	}
	return out
}

// sortPrefixes sorts by [ComparePrefixes]. It sorts IPv4 prefixes as integers, which is several times faster.
func sortPrefixes(prefixes []netip.Prefix) {
	if slices.IsSortedFunc(prefixes, ComparePrefixes) {
		return
	}
	if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return !p.IsValid() }) {
		slices.SortFunc(prefixes, ComparePrefixes)
		return
	}
	var ipv6 []netip.Prefix
	ipv4 := make([]uint64, 0, len(prefixes)) // the address, followed by a byte with the length
	for _, p := range prefixes {
		if p.Addr().Is6() {
			ipv6 = append(ipv6, p)
			continue
		}
		addr := p.Addr().As4()
		ipv4 = append(ipv4, uint64(binary.BigEndian.Uint32(addr[:]))<<8|uint64(p.Bits()))
	}
	slices.Sort(ipv4)
	slices.SortFunc(ipv6, ComparePrefixes)
	for i, key := range ipv4 {
		var addr [4]byte
		binary.BigEndian.PutUint32(addr[:], uint32(key>>8))
		prefixes[i] = netip.PrefixFrom(netip.AddrFrom4(addr), int(byte(key)))
	}
	copy(prefixes[len(ipv4):], ipv6)
}
