package cidr

import (
	"fmt"
	"net/netip"
	"testing"
)

func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"192.0.2.0/24", "0.0.0.0/0", "255.255.255.255/32", "192.0.2.1/8", "2001:db8::/32", "::ffff:192.0.2.0/120",
		"", "/", "192.0.2.0", "192.0.2.0/", "192.0.2/24", "192.0.2.0.1/24", "192..2.0/24", "192.0.2./24", "192/0.2.0.24",
		"192.0.2.256/32", "192.0.2.1000/32", "192.0.02.0/24", "192.00.2.0/24", "192.0.2.0/33", "192.0.2.0/024",
		"192.0.2.0/00", "192.0.2.0/+8", "192.0.2.0/24 ", " 192.0.2.0/24", "192.0.2.0/24/8", "192.0.2.0%eth0/24",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, wantErr := netip.ParsePrefix(text)
		got, err := Parse(text)
		if got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("%q: got %v, %v; want %v, %v", text, got, err, want, wantErr)
		}
		if _, direct := parseIPv4(text); direct != want.Addr().Is4() {
			t.Errorf("%q: parsed directly: %v", text, direct)
		}
	})
}
