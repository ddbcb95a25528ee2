package firewall_test

import (
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A change of peers changes only the elements of sets.
func ExampleDiff() {
	allow := func(client string) *firewall.Ruleset {
		entry := policy.Entry{Peer: netip.MustParsePrefix(client), Protocol: identity.TCP, Port: 443, EndPort: 443}
		return firewall.Compile(firewall.Spec{Mode: policy.Enforce,
			Sides: policy.Sides{Ingress: policy.Side{Isolated: true, Entries: policy.ListOf(entry)}}})
	}
	for _, change := range firewall.Diff(allow("192.0.2.1/32"), allow("192.0.2.2/32")) {
		fmt.Println(change)
	}
	// Output:
	// table inet bulkhead: set ingress4: delete 192.0.2.1 . tcp . 443
	// table inet bulkhead: set ingress4: add 192.0.2.2 . tcp . 443
}
