package policy

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A DNS name overrides a later denial of a single address only while no workload owns the address.
func TestAffectedByOwnerOfDeniedAddress(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	single := []netip.Addr{addr}
	for peer, giveRole := range map[string]func(*identity.Index){
		"{ipBlock: {cidr: 192.0.2.1/32}}": func(*identity.Index) {},
		"{addressGroup: printers}":        func(*identity.Index) {},
		"{network: printer}": func(ix *identity.Index) {
			ix.SetNetworks(map[string][]netip.Prefix{"printer": {identity.Single(addr)}})
		},
		"{network: dns}": func(ix *identity.Index) {
			ix.SetBuiltIns(true, false)
			ix.SetResolvers(single)
		},
		"{network: node}": func(ix *identity.Index) {
			ix.SetBuiltIns(false, true)
			ix.SetNode(single)
		},
		"{nodes: {}}": func(ix *identity.Index) { ix.SetNodeInfo("n2", &identity.NodeInfo{Addrs: single}) },
	} {
		list, err := Parse("p.yaml", []byte(`{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: first, namespace: a},
 spec: {podSelector: {}, priority: 1, egress: [{to: [{dnsName: example.com}]}, {to: [{ipBlock: {cidr: 198.51.100.0/24}}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: second, namespace: a},
 spec: {podSelector: {}, priority: 2, egress: [{action: Deny, to: [`+peer+`]}, {to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: AddressGroup, metadata: {name: printers}, spec: {cidrs: [192.0.2.1/32]}}`))
		if err != nil {
			t.Fatal(err)
		}
		s, err := NewSet(list...)
		if err != nil {
			t.Fatal(err)
		}
		ix := identity.NewIndex("n1")
		giveRole(ix)
		ix.Upsert(identity.Workload{ID: "client", Namespace: "a", Name: "client", Source: identity.SourceKube})
		c := &pooled{Compiler: NewPool().Compiler()}
		check := func(when string) {
			v := ix.View()
			w := v.Workload("client")
			if got, want := c.update(s, v, w), s.Entries(v, w); !got.Equal(want) {
				t.Errorf("%s, %s: incremental:\n%sfull:\n%s", peer, when, dump(got.Egress), dump(want.Egress))
			}
		}
		check("without an owner")
		ix.Upsert(identity.Workload{ID: "owner", Namespace: "b", Name: "owner", Source: identity.SourceKube, Addrs: single})
		check("after a workload took the address")
		ix.Withdraw("owner", identity.SourceKube)
		check("after the workload released it")
	}
}
