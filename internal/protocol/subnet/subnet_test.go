package subnet

import (
	"net"
	"net/netip"
	"testing"
)

func TestLinkLocal(t *testing.T) {
	for mac, want := range map[string]string{"0a:58:0a:f4:01:02": "fe80::858:aff:fef4:102", "02:00:00:00:00:00:00:01": "invalid IP"} {
		hw, err := net.ParseMAC(mac)
		if err != nil {
			t.Fatal(err)
		}
		if got := LinkLocal(hw); got.String() != want {
			t.Errorf("%s: %s, want %s", mac, got, want)
		}
	}
}

func TestNth(t *testing.T) {
	for _, row := range []struct {
		block string
		n     int
		want  string
	}{
		{"10.0.0.0/24", 0, "10.0.0.0"},
		{"10.0.0.0/16", 511, "10.0.1.255"},
		{"10.0.255.0/8", 256, "10.1.0.0"},
		{"fd00::/64", 65536, "fd00::1:0"},
	} {
		if got := Nth(netip.MustParsePrefix(row.block), row.n); got.String() != row.want {
			t.Errorf("%s, %d: %s, want %s", row.block, row.n, got, row.want)
		}
	}
}

func TestFree(t *testing.T) {
	used := map[netip.Addr]bool{}
	for _, a := range []string{"10.200.0.7", "10.200.1.1", "10.200.3.1", "fd00:200::9"} {
		used[netip.MustParseAddr(a)] = true
	}
	for start, want := range map[string]string{"10.200.0.0/24": "10.200.2.0/24", "10.200.0.0/23": "10.200.4.0/23", "fd00:200::/64": "fd00:200:0:1::/64"} {
		got, ok := Free(netip.MustParsePrefix(start), 10, used)
		if !ok || got.String() != want {
			t.Errorf("free from %s: %s %v, want %s", start, got, ok, want)
		}
	}
	if got, ok := Free(netip.MustParsePrefix("10.200.0.0/24"), 2, used); ok {
		t.Errorf("free in two tries: %s", got)
	}
}
