package policy_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A job is selected by the name of each release, as a subject and as a peer, whichever of them its node has stored.
func TestSelectorsMatchOtherNames(t *testing.T) {
	const (
		native, plain   = "bulkhead.dev/v1alpha1, kind: Policy", "networking.k8s.io/v1, kind: NetworkPolicy"
		former, present = "runner-project-42-concurrent-0-build", "gitlab-project-42-build"
		otherSlot       = "runner-project-42-concurrent-1-build"
	)
	is := func(key, name string) string { return fmt.Sprintf("{matchLabels: {%s: %s}}", key, name) }
	term := func(operator, name string) string {
		return fmt.Sprintf("{matchExpressions: [{key: %s, operator: %s, values: [other, %s]}]}", identity.ServiceLabel, operator, name)
	}
	dbAddr, jobAddr := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")

	for _, c := range []struct {
		kind, selector string
		want           bool
	}{
		{native, is(identity.ContainerLabel, former), true},
		{native, is(identity.ContainerLabel, present), true},
		{native, is(identity.ContainerLabel, otherSlot), false},
		{native, is(identity.ServiceLabel, former), true},
		{native, is(identity.ServiceLabel, present), true},
		{native, term("In", former), true},
		{native, term("NotIn", former), false},
		{native, term("NotIn", present), false},
		{native, term("NotIn", otherSlot), true},
		{plain, is(identity.ContainerLabel, former), true},
		{plain, is(identity.ServiceLabel, former), false},
	} {
		list, err := policy.Parse("p.yaml", fmt.Appendf(nil, `{apiVersion: %s, metadata: {name: job, namespace: shop},
  spec: {podSelector: %s, policyTypes: [Egress], egress: [{}]}}
---
{apiVersion: %[1]s, metadata: {name: db, namespace: shop},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: %[2]s}]}]}}`, c.kind, c.selector))
		if err != nil {
			t.Fatal(err)
		}
		set, err := policy.NewSet(list...)
		if err != nil {
			t.Fatal(err)
		}

		for _, stored := range []string{former, present} {
			ix := identity.NewIndex("n1")
			ix.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db", Labels: identity.Labels{"app": "db"},
				Addrs: []netip.Addr{dbAddr}, Source: identity.SourceCNI})
			ix.Upsert(identity.Workload{ID: "job", Namespace: "shop", Name: "runner-t1zq8abc-project-42-concurrent-0-a1f2e3d4c5b6a798-build",
				Service: identity.Service{Namespace: "shop", Name: stored},
				Labels:  identity.Labels{"com.gitlab.gitlab-runner.job.id": "7", identity.ContainerLabel: stored},
				Addrs:   []netip.Addr{jobAddr}, Source: identity.SourceCNI})
			view := ix.View()
			job := view.Workload("job")

			call := policy.Connection{Client: view.Peer(jobAddr), Server: view.Peer(dbAddr), Protocol: identity.TCP, Port: 5432}
			compiled := false
			for e := range set.Entries(view, view.Workload("db")).Ingress.Entries.All() {
				compiled = compiled || e.Peer.Contains(jobAddr)
			}
			previewed := false
			for _, party := range effect.NewUniverse(view, set).Selected(&list[0]) {
				previewed = previewed || party.Workload == job
			}

			for what, got := range map[string]bool{
				"subject":  len(set.Selecting(job, policy.Egress)) > 0,
				"stand-in": len(set.Selecting(view.StandIn(job.Service), policy.Egress)) > 0,
				"peer":     set.Evaluate(view, call).Verdict == policy.Allow,
				"entry":    compiled,
				"preview":  previewed,
			} {
				if got != c.want {
					t.Errorf("%s with %s, stored as %s: got %t for the %s", c.kind, c.selector, stored, got, what)
				}
			}
		}
	}
}
