package names

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestIsDenied(t *testing.T) {
	https := policy.NameEntry{Protocol: identity.TCP, Port: 443, EndPort: 443}
	block := netip.MustParsePrefix("203.0.113.0/24")
	for denied, want := range map[policy.Entry]bool{
		{Peer: block}: true,
		{Peer: block, Protocol: identity.TCP, Port: 1, EndPort: 1024}:      true,
		{Peer: block, Protocol: identity.TCP, Port: 80, EndPort: 80}:       false,
		{Peer: block, EndProtocol: identity.TCP - 1}:                       false,
		{Peer: block, Protocol: identity.ICMP, EndProtocol: identity.SCTP}: true,
		{Peer: netip.MustParsePrefix("198.51.100.0/24")}:                   false,
	} {
		if got := isDenied(policy.ListOf(denied), block.Addr().Next(), https); got != want {
			t.Errorf("%+v: got %t, want %t", denied, got, want)
		}
	}
}
