package hostnet

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
)

// TestChangesNode: interfaces are listed only where a change can be one of the node's own addresses.
func TestChangesNode(t *testing.T) {
	d := &Monitor{linkAddrs: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1")}}
	const loopback, nowhere = 1, 1 << 30
	for _, row := range []struct {
		addr string
		link int
		came bool
		want bool
	}{
		{"192.0.2.1", loopback, true, false},
		{"192.0.2.1", loopback, false, true},
		{"192.0.2.2", loopback, true, true},
		{"192.0.2.2", loopback, false, false},
		{"fe80::1", loopback, false, true},
		{"fe80::2", loopback, false, false},
		{"fe80::2", loopback, true, true},
		{"fe80::2", nowhere, true, false}, // gone meanwhile
	} {
		e := netlink.AddrUpdate{LinkAddress: net.IPNet{IP: net.ParseIP(row.addr)}, LinkIndex: row.link, NewAddr: row.came}
		if got := d.changesNode(e); got != row.want {
			t.Errorf("%+v: %v", row, got)
		}
	}
}
