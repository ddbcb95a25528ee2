package policy

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestWithoutGroups(t *testing.T) {
	policies, err := Parse("feed.yaml", []byte(`apiVersion: bulkhead.dev/v1alpha1
kind: AddressGroup
metadata: {name: feed}
spec: {cidrs: [198.51.100.0/24]}
---
apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: blocklist}
spec: {namespaceSelector: {}, isolate: false, egress: [{action: Deny, to: [{addressGroup: feed}]}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	whole, err := NewSet(policies...)
	if err != nil {
		t.Fatal(err)
	}
	set := whole.WithoutGroups()
	if set.Len() != 1 || whole.Len() != 2 {
		t.Errorf("%d of %d documents remain, want 1 of 2", set.Len(), whole.Len())
	}
	client := identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{ID: "web", Namespace: "shop"}}
	for server, want := range map[string]Verdict{"198.51.100.7": Deny, "203.0.113.7": Allow} {
		c := Connection{Client: client, Server: identity.Peer{Addr: netip.MustParseAddr(server)}, Protocol: identity.TCP, Port: 443}
		if got := set.Evaluate(identity.NewIndex("node").View(), c).Verdict; got != want {
			t.Errorf("%s: %s, want %s", server, got, want)
		}
	}
}

func TestAsUnion(t *testing.T) {
	for _, text := range []string{
		"192.0.2.0/25 192.0.2.128/25 2001:db8::/32",
		"192.0.2.0/24 192.0.2.128/25",
		"192.0.2.0/25 192.0.2.0/24",
		"192.0.2.0/24 192.0.2.0/24",
		"198.51.100.0/24 192.0.2.0/24",
		"2001:db8::/32 192.0.2.0/24",
	} {
		var list []netip.Prefix
		for _, cidr := range strings.Fields(text) {
			list = append(list, netip.MustParsePrefix(cidr))
		}
		want := identity.Union(list)
		if got := asUnion(list); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}
