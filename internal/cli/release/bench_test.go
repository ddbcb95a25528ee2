package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

// chain returns a release of n Deployments with a Service each, in which each calls the next, and policies that deny that.
// All mount a ConfigMap of 1 MB that names every Service.
func chain(n int) (manifests, policies string) {
	var objects, rules strings.Builder
	for i := range n {
		fmt.Fprintf(&objects, `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: s%d}, spec: {replicas: 3, template: {metadata: {labels: {app: s%[1]d}},
 spec: {volumes: [{name: v, configMap: {name: all}}],
  containers: [{name: c, volumeMounts: [{name: v}], env: [{name: NEXT, value: "http://s%d"}]}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: s%[1]d}, spec: {selector: {app: s%[1]d}, ports: [{port: 80}]}}
`, i, (i+1)%n)
		fmt.Fprintf(&rules, "---\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: s%d}\n"+
			"spec:\n  podSelector: {matchLabels: {app: s%[1]d}}\n  policyTypes: [Ingress, Egress]\n", i)
	}

	objects.WriteString("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: all}\ndata:\n  all.yaml: |\n")
	for i := range 30_000 {
		fmt.Fprintf(&objects, "    url%d: http://s%d:80/some/path\n", i, i%n)
	}
	return objects.String(), rules.String()
}

// BenchmarkThousandObjects checks a release in which every call lacks its rules at both ends.
func BenchmarkThousandObjects(b *testing.B) {
	const services = 500
	manifests, policies := chain(services)
	for name, o := range map[string]release.Options{"check": {}, "rules": {Dir: b.TempDir()}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if got := len(check(b, manifests, policies, o).Denied); got != services {
					b.Fatalf("got %d denied calls, want %d", got, services)
				}
			}
		})
	}
}
