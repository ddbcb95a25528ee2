//go:build e2e

package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// engineKind is a definition that accepts any content. Its arguments are the group, version, kind, plural and scope.
const engineKind = `
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[4]s.%[1]s}
spec:
  group: %[1]s
  scope: %[5]s
  names: {kind: %[3]s, plural: %[4]s}
  versions:
  - {name: %[2]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

func engineKinds() (out string) {
	for _, k := range [][]any{
		{"cilium.io", "v2", "CiliumNetworkPolicy", "ciliumnetworkpolicies", "Namespaced"},
		{"cilium.io", "v2", "CiliumClusterwideNetworkPolicy", "ciliumclusterwidenetworkpolicies", "Cluster"},
		{"cilium.io", "v2", "CiliumCIDRGroup", "ciliumcidrgroups", "Cluster"},
		{"crd.projectcalico.org", "v1", "NetworkPolicy", "networkpolicies", "Namespaced"},
		{"crd.projectcalico.org", "v1", "GlobalNetworkPolicy", "globalnetworkpolicies", "Cluster"},
		{"crd.projectcalico.org", "v1", "NetworkSet", "networksets", "Namespaced"},
		{"crd.projectcalico.org", "v1", "GlobalNetworkSet", "globalnetworksets", "Cluster"},
		{"crd.projectcalico.org", "v1", "HostEndpoint", "hostendpoints", "Cluster"},
		{"crd.projectcalico.org", "v1", "IPPool", "ippools", "Cluster"},
	} {
		out += fmt.Sprintf(engineKind, k...)
	}
	return out
}

// oldPolicies isolate db with a NetworkPolicy, so that api reaches it only through a policy of the old engine. Another
// one protects a pod in kube-system.
const oldPolicies = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]}
---
apiVersion: crd.projectcalico.org/v1
kind: GlobalNetworkPolicy
metadata: {name: api-reads-databases}
spec: {order: 100, selector: app == 'db', types: [Ingress], ingress: [{action: Allow, source: {selector: app == 'api'}}]}
---
apiVersion: crd.projectcalico.org/v1
kind: NetworkPolicy
metadata: {name: console, namespace: kube-system}
spec: {order: 100, selector: app == 'console', types: [Ingress], ingress: [{action: Deny, source: {namespaceSelector: all()}}]}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: db, namespace: shop}
spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEndpoints: [{matchLabels: {app: api}}]}]}
`

// TestMigrationGuide runs every block of docs/guides/migrate.md in order, Calico's after Cilium's. The old engines do not run,
// so it verifies that allowed traffic passes after each step, and that Bulkhead denies the rest before they are retired.
func TestMigrationGuide(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/guides/migrate.md")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t, built)
	placeholders := strings.NewReplacer("dist/bulkhead-chart-*.tgz", load(t, built, "v0.0.1")+longStartWait, "REGISTRY/bulkhead", repository)
	w.deployApplication("shop")
	w.write("kinds.yaml", engineKinds())
	w.write("before.yaml", oldPolicies+fmt.Sprintf(tier, "kube-system", "console", "node1", "sleep 1200"))
	w.run("kubectl apply -f kinds.yaml")
	w.await("kubectl wait --for=condition=Established -f kinds.yaml; echo all served", "all served") // fails while one has no conditions
	w.run("kubectl apply -f before.yaml")
	t.Cleanup(func() {
		w.run("kubectl delete --ignore-not-found -f before.yaml -f kinds.yaml")
		uninstall(w)
	})
	console := fmt.Sprintf("kubectl -n shop exec deployment/web -- /bin/sh -c '%s && echo passes || echo is blocked'", fetch("kube-system", "console"))
	w.await(console, "passes")

	retired := false
	for _, block := range regexp.MustCompile("(?s)```(sh|yaml)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		text := placeholders.Replace(block[2])
		switch {
		case block[1] == "yaml" && !strings.HasPrefix(text, "apiVersion:"):
			w.write("bulkhead-values.yaml", text)
			continue
		case block[1] == "yaml":
			w.write("allow-all.yaml", text)
			w.run("kubectl apply --dry-run=server -f allow-all.yaml")
			continue
		case strings.Contains(text, "retired.yaml"):
			w.awaitTraffic("shop", "web", "db", false)
			w.await(console, "is blocked")
			w.await("kubectl bulkhead flows -A --verdict deny | grep shop/web", "shop/db", "kube-system/console") // not merely slow
			w.write("retired.yaml", w.read("old.yaml"))
			retired = true
		}
		w.run(text)
		if strings.Contains(text, "> old.yaml") {
			w.run("kubectl bulkhead policy convert -f old.yaml -f cluster.yaml", "app: api")
		}
		w.awaitTraffic("shop", "api", "db", true)
	}
	if !retired {
		t.Error("the guide does not retire the old policies")
	}
}
