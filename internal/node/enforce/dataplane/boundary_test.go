package dataplane

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/topology"
)

func TestExpectsForeign(t *testing.T) {
	addrs := func(s string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(s)} }
	spec := &firewall.Spec{Interfaces: []firewall.Interface{{Addrs: addrs("2001:db8::1")}}}
	for _, tt := range []struct {
		name   string
		layout topology.Layout
		want   bool
	}{
		{"link-local address", topology.Layout{Addrs: addrs("fe80::1")}, false},
		{"address formed by the kernel", topology.Layout{Addrs: addrs("2001:db8::1")}, false},
		{"floating address", topology.Layout{Addrs: addrs("10.1.0.200")}, true},
		{"tunnel", topology.Layout{Internal: true}, true},
		{"guest", topology.Layout{Bypassed: []int{2}}, true},
	} {
		if got := expectsForeign(tt.layout, spec); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
