package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

// chain returns a release of n Deployments with a Service each, in which each calls the next, and policies that deny that.
func chain(n int) (manifests, policies []api.File) {
	var objects, rules strings.Builder
	for i := range n {
		fmt.Fprintf(&objects, `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: s%d}, spec: {replicas: 3, template: {metadata: {labels: {app: s%[1]d}},
 spec: {containers: [{name: c, env: [{name: NEXT, value: "http://s%d"}]}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: s%[1]d}, spec: {selector: {app: s%[1]d}, ports: [{port: 80}]}}
`, i, (i+1)%n)
		fmt.Fprintf(&rules, "---\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: s%d}\n"+
			"spec:\n  podSelector: {matchLabels: {app: s%[1]d}}\n  policyTypes: [Ingress, Egress]\n", i)
	}
	return []api.File{{Name: "-", Data: objects.String()}}, []api.File{{Name: "policies.yaml", Data: rules.String()}}
}

// BenchmarkThousandObjects checks a release in which every call lacks its rules at both ends.
func BenchmarkThousandObjects(b *testing.B) {
	const services = 500
	manifests, policies := chain(services)
	for b.Loop() {
		next, err := release.Read(manifests, "shop")
		if err != nil {
			b.Fatal(err)
		}
		now, err := release.Read(policies, "shop")
		if err != nil {
			b.Fatal(err)
		}
		world, err := release.FromFiles(now)
		if err != nil {
			b.Fatal(err)
		}
		report, err := release.Check(next, world, release.Options{})
		if err != nil || len(report.Denied) != services {
			b.Fatalf("%+v, %v", report, err)
		}
	}
}
