package kubesync

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

func TestEventsRevealNoOtherNamespace(t *testing.T) {
	index := identity.NewIndex("node1")
	for i, s := range []identity.Service{{Namespace: "shop", Name: "checkout"}, {Namespace: "payroll", Name: "export"}} {
		index.Upsert(identity.Workload{ID: s.Name, Namespace: s.Namespace, Name: s.Name, Service: s, Labels: identity.Labels{"app": s.Name},
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 88, 0, byte(i + 2)})}, Ports: []identity.ContainerPort{{Name: s.Name, Protocol: identity.TCP, Port: 80}}})
	}
	for rule, want := range map[string]bool{
		"to: [{podSelector: {matchLabels: {app: checkot}}}]":                              true,
		"to: [{podSelector: {}}], ports: [{port: checkot}]":                               true,
		"to: [{namespaceSelector: {}, podSelector: {matchLabels: {app: expor}}}]":         false,
		"to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: payrol}}}]": false,
		"to: [{namespaceSelector: {}}], ports: [{port: expor}]":                           false,
	} {
		list, err := policy.Parse("p", []byte("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {namespace: shop, name: p}\nspec: {podSelector: {}, egress: [{"+rule+"}]}\n"))
		if err != nil {
			t.Fatal(err)
		}
		set, _ := policy.NewSet(list...)
		findings := lint.Check(set, index.View(), lint.Options{Strict: true})
		i := slices.IndexFunc(findings, func(f lint.Finding) bool { return slices.Contains(desired.TypoChecks, f.Check) })
		if i < 0 || visibleIn("shop", &findings[i], index.View()) != want {
			t.Errorf("%s: findings %v, want a typo that is visible: %v", rule, findings, want)
		}
	}
}
