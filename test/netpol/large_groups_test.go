package netpol

import (
	"fmt"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withLargeGroups returns the text of policies in which every group is large, as if the threshold for sharing a group
// were one CIDR. No probe uses the added addresses.
func withLargeGroups(t *testing.T, list []policy.Policy) string {
	list = slices.Clone(list)
	for i := range list {
		if p := &list[i]; p.Kind == policy.KindAddressGroup {
			p.Spec.CIDRs = slices.Clone(p.Spec.CIDRs)
			for n := range state.LargeGroup {
				p.Spec.CIDRs = append(p.Spec.CIDRs, fmt.Sprintf("3fff:0:%x::/64", n))
			}
		}
	}
	text, err := policy.MarshalAll(list)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocklist returns a group of narrow blocks, and a policy that denies it before, among or after the others.
func (d dice) blocklist(t *testing.T) []policy.Policy {
	group := policy.Policy{Kind: policy.KindAddressGroup, Name: "blocked"}
	for range 8 {
		a := d.addr()
		p, _ := a.Prefix(a.BitLen() - d.IntN(3))
		group.Spec.CIDRs = append(group.Spec.CIDRs, p.String())
	}
	list, err := policy.Parse("blocklist.yaml", fmt.Appendf(nil, `{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: blocklist},
 spec: {namespaceSelector: {}, isolate: false, priority: %d,
  egress: [{action: Deny, to: [{addressGroup: blocked}]%s}], ingress: [{action: Deny, from: [{addressGroup: blocked}]%[2]s}]}}`,
		pick(d, 1, 1000, 2000), pick(d, "", ", ports: [{port: 80}, {protocol: UDP, port: 53, endPort: 8080}]")))
	if err != nil {
		t.Fatal(err)
	}
	return append(list, group)
}
