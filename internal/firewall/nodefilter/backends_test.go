package nodefilter

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestQuarantinedBackendIsDroppedInEveryMode(t *testing.T) {
	client := netip.MustParseAddr("10.1.0.2")
	list := []policy.DeniedBackend{{
		Service: identity.VIPKey{Addr: netip.MustParseAddr("10.96.0.10"), Protocol: identity.TCP, Port: 80},
		Backend: netip.MustParseAddrPort("10.1.0.3:8080"),
	}}
	want := backendElements(Egress{Denied: list}, client)
	got := backendElements(Egress{Quarantined: list, AlertOnly: true}, client)
	if len(got) != 1 || !slices.EqualFunc(got, want, func(a, b element) bool { return a.compare(b) == 0 }) {
		t.Errorf("got %v, want the elements of a denied backend, %v", got, want)
	}
}
