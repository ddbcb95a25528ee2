//go:build e2e && threenodes

package main

import (
	"regexp"
)

// inheritedPolicies keep a namespace open. Helm owns the second one.
const inheritedPolicies = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: same-namespace}
spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}], egress: [{}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: chart, annotations: {meta.helm.sh/release-name: db}}
spec: {podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 8080}]}]}
`

// takeOverNamespace follows the printed commands in a namespace that has policies, until it has no excess.
func takeOverNamespace(w *workstation) {
	const protect = "kubectl bulkhead protect -n legacy --accept traffic --yes"
	w.deployApplication("legacy")
	w.write("inherited.yaml", inheritedPolicies)
	w.run("kubectl -n legacy apply -f inherited.yaml")
	w.await("kubectl bulkhead -n legacy graph", "→ legacy/api TCP/8080", "→ legacy/db TCP/8080")
	w.exits(4, protect, "Done.")
	out := w.run(protect, "3 of 3 services are enforced", "legacy/api, legacy/db, legacy/web allow calls")
	w.exits(1, "kubectl bulkhead exposure -n legacy --fail-on-excess", "same-namespace")

	narrow := func() {
		first := regexp.MustCompile(`To answer: (.*?=)CHOICE`).FindStringSubmatch(out)
		if first == nil {
			w.t.Fatalf("got no question:\n%s", out)
		}
		w.exits(4, first[1]+"narrow --yes", "try narrower policies", "Done.")
	}
	narrow()
	out = w.run(protect+" && "+protect, "narrow the policies", "The policies of legacy/db allow calls")

	// The owner of the chart's policy makes the printed change.
	narrow()
	out = w.exits(4, protect, "is managed by Helm")
	w.write("patch.yaml", regexp.MustCompile(`(?m)^  apiVersion:.*\n(  .*\n)*`).FindString(out))
	w.run("kubectl -n legacy patch networkpolicy chart --type merge --patch-file patch.yaml")
	w.await(protect, "delete the policies that only raise alerts")

	w.run("kubectl bulkhead exposure -n legacy --fail-on-excess")
	w.awaitTraffic("legacy", "web", "api", true)
	w.awaitTraffic("legacy", "api", "db", true)
	checkNothingDenied(w, "legacy")
	w.awaitTraffic("legacy", "web", "db", false)
}
