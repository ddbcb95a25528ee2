package ruleset

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestSpanPrefixes(t *testing.T) {
	for _, c := range []struct {
		lo, hi string
		want   []string
	}{
		{"10.0.0.0", "10.0.0.255", []string{"10.0.0.0/24"}},
		{"10.0.0.1", "10.0.0.4", []string{"10.0.0.1/32", "10.0.0.2/31", "10.0.0.4/32"}},
		{"0.0.0.0", "255.255.255.255", []string{"0.0.0.0/0"}},
		{"255.255.255.254", "255.255.255.255", []string{"255.255.255.254/31"}},
		{"::", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", []string{"::/0"}},
		{"fd00::1", "fd00::3", []string{"fd00::1/128", "fd00::2/127"}},
		{"10.0.0.5", "10.0.0.4", nil},
	} {
		var got []string
		for _, p := range (span{netip.MustParseAddr(c.lo), netip.MustParseAddr(c.hi)}).prefixes() {
			got = append(got, p.String())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s-%s: got %v, want %v", c.lo, c.hi, got, c.want)
		}
	}
}

// A container can replace the sets of a table that has no owner.
func TestReadSideIgnoresOtherTypes(t *testing.T) {
	for _, key := range []nft.Key{nil, {nft.IPv6Addr}, {nft.IPv4Addr, nft.InetProto}, {nft.InetService, nft.InetProto}, {nft.IPv4Addr, nft.ICMPv6Type}} {
		table := &nft.Table{}
		for _, name := range []string{"ingress4", "ingress4_nets", "ingress4_icmp", "ingress4_deny", "group4_0", "group4_0_ingress"} {
			table.Sets = append(table.Sets, &nft.Set{Name: name, Key: key, Members: []nft.Element{{Key: strings.Repeat("\x01", key.Size())}}})
		}
		if side := ReadSide(table, policy.Ingress, policy.Side{}); side.Entries.Len()+side.Denied.Len() > 0 {
			t.Errorf("sets of type %v: %+v", key, side)
		}
	}
}
