//go:build e2e

package main

import "strings"

// asNamespaceAdmin follows docs/guides/teams.md with only the role admin in one namespace.
func asNamespaceAdmin(admin *workstation) {
	t := admin.t
	admin.deployApplication("team")
	admin.deployApplication("neighbor")
	admin.run("kubectl -n team create rolebinding dev --clusterrole admin --user dev")
	dev := admin.as(t, "dev", "team")

	// Learn and generate.
	admin.await("kubectl -n neighbor get servicegraphs", "web", "api", "db")
	dev.await("kubectl bulkhead graph", "→ team/api TCP/8080", "→ team/db TCP/8080")
	dev.await("kubectl bulkhead policy generate >policies.yaml; kubectl bulkhead policy simulate -f policies.yaml; echo complete", "0 observed calls would break", "complete\n")
	withoutComments := func(text string) string { return text[:strings.LastIndex(text, "---")] }
	if got, want := dev.read("policies.yaml"), admin.run("kubectl bulkhead -n team policy generate"); withoutComments(got) != withoutComments(want) {
		t.Errorf("the team generates:\n%s\nthe cluster administrator:\n%s", got, want)
	}
	dev.run("kubectl bulkhead policy apply -f policies.yaml", "created", "team/db")
	dev.run("kubectl bulkhead policy get", "team/api", "team/db", "team/web")
	admin.run("kubectl label namespace team bulkhead.dev/mode=enforce")
	dev.await("kubectl bulkhead mode team/db", "enforce")
	dev.awaitTraffic("team", "api", "db", true)

	// Preview, break, diagnose and fix.
	const broken = "team/api → team/db TCP/8080"
	dev.write("db.yaml", "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: team}\n"+
		"spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 8081}]}]}\n")
	dev.exits(1, "kubectl bulkhead policy simulate -f db.yaml", "breaks  "+broken)
	dev.await("kubectl apply --dry-run=server -f db.yaml", "Warning: would deny "+broken)
	dev.exits(3, "kubectl bulkhead policy apply -f db.yaml", "breaks  "+broken, "nothing was changed")
	dev.run("kubectl apply -f db.yaml")
	dev.awaitTraffic("team", "api", "db", false)
	dev.await("kubectl bulkhead flows --verdict deny", "team/api", "team/db", "allows TCP/8081 only")
	dev.await("kubectl bulkhead alerts", "team/api ", " team/db on TCP/8080")
	dev.await("kubectl get events --field-selector reason=ConnectionDenied", "allows TCP/8081 only")
	dev.run("kubectl bulkhead policy apply -f policies.yaml", "changed", "team/db")
	dev.awaitTraffic("team", "api", "db", true)

	checkOutOfReach(dev)
	admin.run("kubectl delete namespace team neighbor --timeout=180s")
}

// checkOutOfReach verifies that a team cannot see other namespaces, falsify its graph or end enforcement.
func checkOutOfReach(dev *workstation) {
	all := dev.run("kubectl get servicegraphs -o jsonpath={.items}; kubectl bulkhead graph; kubectl -n bulkhead-system get lease bulkhead-graphs -o yaml")
	if strings.Contains(all, "neighbor") {
		dev.t.Error("the team can read the name of an unrelated namespace")
	}
	for _, command := range []string{"-n neighbor graph", "-n neighbor policy generate", "-A graph", "status", "-A mode --all learn --yes", "mode team/db learn --yes"} {
		if out := dev.exits(3, "kubectl bulkhead "+command, "forbidden"); strings.Count(out, "\n") != 1 {
			dev.t.Errorf("%s: want one line, got: %s", command, out)
		}
	}
	for _, command := range []string{"-n neighbor get servicegraphs", "delete servicegraph db", "annotate servicegraph db a=b", "label --overwrite namespace team bulkhead.dev/mode=learn"} {
		dev.exits(1, "kubectl "+command, "Forbidden")
	}
	dev.run("kubectl bulkhead mode team/db", "enforce")
}
