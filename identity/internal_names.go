package identity

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"
)

// maxReverseZones limits the reverse zones of a cluster, because each one takes room in the query filters.
const maxReverseZones = 256

// privateRanges have reverse names that every workload may look up anyway (RFC 1918, RFC 4193, RFC 6598).
var privateRanges = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("fd00::/8"),
}

// InternalNames returns the patterns of the DNS names that are internal to a workload's cluster, besides those that are
// internal everywhere: the names below its own domain, and the reverse names of its public pod and Service ranges. w may
// be nil. The caller must not modify the result.
func (v *View) InternalNames(w *Workload) []string {
	if w == nil || w.ClusterDomain == "" {
		return v.reverseZones
	}
	return append(slices.Clip(v.reverseZones), "*."+w.ClusterDomain)
}

// ClusterDomainOf returns the domain of a search list that the kubelet wrote, unless it is cluster.local.
func ClusterDomainOf(search []string) string {
	if len(search) < 3 || search[1] != "svc."+search[2] || !strings.HasSuffix(search[0], "."+search[1]) {
		return ""
	}
	if search[2] == "cluster.local" {
		return ""
	}
	return search[2]
}

// reverseZones returns the patterns for the reverse names of the public addresses in some ranges.
func reverseZones(ranges []netip.Prefix) (out []string) {
	var b netipx.IPSetBuilder
	for _, p := range ranges {
		// A zone ends with a label that is left open, so it has at least 256 IPv4 or 16 IPv6 addresses.
		b.AddPrefix(netip.PrefixFrom(p.Addr(), min(p.Bits(), p.Addr().BitLen()-labelBits(p.Addr()))).Masked())
	}
	for _, p := range privateRanges {
		b.RemovePrefix(p)
	}
	public, _ := b.IPSet() // it ignores invalid prefixes

	for _, p := range public.Prefixes() {
		step := labelBits(p.Addr())
		labels := max(1, (p.Bits()+step-1)/step)
		for a := p.Addr(); p.Contains(a) && len(out) < maxReverseZones; {
			out = append(out, reverseZone(a, labels))
			a = netipx.PrefixLastIP(netip.PrefixFrom(a, labels*step)).Next()
		}
	}
	return out
}

// labelBits returns how many bits of an address one label of its reverse name stands for (RFC 1035, RFC 3596).
func labelBits(a netip.Addr) int {
	if a.Is4() {
		return 8
	}
	return 4
}

// reverseZone returns the pattern for the addresses that share their first labels with a.
func reverseZone(a netip.Addr, labels int) string {
	parts, root := strings.Split(hex.EncodeToString(a.AsSlice()), ""), ".ip6.arpa"
	if a.Is4() {
		parts, root = nil, ".in-addr.arpa"
		for _, octet := range a.As4() {
			parts = append(parts, strconv.Itoa(int(octet)))
		}
	}
	parts = parts[:labels]
	slices.Reverse(parts)
	return "*." + strings.Join(parts, ".") + root
}
