//go:build e2e && threenodes

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

const (
	serve = "echo served >/tmp/index.html; httpd -p 8080 -h /tmp"

	// rolling is a Deployment that loses no request in a rollout. The arguments are its name, node and script.
	rolling = `
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      nodeSelector: {kubernetes.io/hostname: %[2]s}
      terminationGracePeriodSeconds: 3
      containers:
      - name: a
        image: "localhost/pause:1"
        command: [/bin/sh, -c, '%[3]s']
        readinessProbe: {exec: {command: [/bin/sh, -c, 'test -e /tmp/index.html']}, periodSeconds: 2}
`
	databaseKind = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: databases.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Database, plural: databases}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
`
	// instance is the pod that an operator creates for a Database. The arguments are its name, UID and script.
	instance = `
---
apiVersion: v1
kind: Pod
metadata:
  name: %[1]s-1
  labels: {app.kubernetes.io/name: database, app.kubernetes.io/managed-by: operator, example.com/cluster: %[1]s}
  ownerReferences: [{apiVersion: example.com/v1, kind: Database, name: %[1]s, uid: %[2]s, controller: true}]
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: a, image: "localhost/pause:1", command: [/bin/sh, -c, '%[3]s']}]
`
	callHook = "kubectl get --request-timeout=5s --raw /api/v1/namespaces/shop/services/hook:8080/proxy/"
)

// TestProtect takes an application that ran before the installation to enforcement, with only "protect" and the
// commands that it prints. Rollouts, moves, scaling and an upgrade of the chart must then cause no denial and no alert.
func TestProtect(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t, built)
	deployShop(w)
	w.run("helm install bulkhead " + load(t, built, "v0.0.1") + " --namespace bulkhead-system --create-namespace --set config.defaultMode=alert")
	awaitRollout(t)
	w.await(callHook, "served")
	w.await("kubectl bulkhead -n shop graph", "→ shop/api TCP/8080", "→ shop/orders TCP/8080", "→ shop/billing TCP/8080", "→ shop/hook TCP/8080")

	followProtect(w)

	const settle = "for d in $(kubectl -n shop get deployment -o name); do kubectl -n shop rollout status $d --timeout=180s; done"
	w.run("kubectl -n shop rollout restart deployment; " + settle)
	w.run(`for d in $(kubectl -n shop get deployment -o name); do kubectl -n shop patch $d -p '{"spec":{"template":{"spec":{"nodeSelector":{"kubernetes.io/hostname":"node3"}}}}}'; done; ` + settle)
	w.run("kubectl -n shop scale deployment --all --replicas=2; " + settle)
	w.run("helm upgrade bulkhead " + load(t, built, "v0.0.2") + " --namespace bulkhead-system --reuse-values --wait")
	awaitRollout(t)
	w.run("kubectl -n shop create job --from=cronjob/report again; kubectl -n shop wait --for=condition=Complete job/again --timeout=60s")
	w.run(callHook, "served")
	w.awaitTraffic("shop", "web", "api", true)
	w.run("kubectl bulkhead protect -n shop", "8 of 8 services are enforced")
	if restarts := w.run("kubectl -n shop get pod -o jsonpath={..restartCount}"); strings.Trim(restarts, "0 ") != "" {
		t.Errorf("a pod lost its start-only dependency; restarts: %s", restarts)
	}
	checkNothingDenied(w)

	w.awaitTraffic("shop", "web", "orders", false)
	w.await("kubectl bulkhead -n shop alerts", "shop/orders")
	if alerts := strings.Fields(w.run("kubectl bulkhead -n shop alerts -o name")); len(alerts) != 1 {
		t.Errorf("one wrong call raised the alerts %q", alerts)
	}
}

func deployShop(w *workstation) {
	objects, err := os.ReadFile("testdata/protect.yaml")
	if err != nil {
		w.t.Fatal(err)
	}
	calls := func(servers ...string) string {
		script := serve + "; for i in $(seq 3600); do "
		for _, server := range servers {
			script += fetch("shop", server) + "; "
		}
		return script + "sleep 1; done"
	}
	w.write("kind.yaml", databaseKind)
	w.run("kubectl create namespace shop; kubectl apply -f kind.yaml; kubectl wait --for=condition=Established crd/databases.example.com")
	w.await("kubectl -n shop get serviceaccount -o name", "default")
	text := string(objects) + fmt.Sprintf(rolling, "config", "node2", calls()) + fmt.Sprintf(rolling, "hook", "node1", calls())
	for _, name := range []string{"orders", "billing"} {
		uid := w.run(fmt.Sprintf("echo '{apiVersion: example.com/v1, kind: Database, metadata: {name: %s}}' | sed '1i---' | kubectl -n shop create -f - -o jsonpath={.metadata.uid}", name))
		text += fmt.Sprintf(instance, name, uid, calls())
	}
	w.write("servers.yaml", text)
	w.run("kubectl -n shop apply -f servers.yaml; kubectl -n shop wait --for=condition=Available deployment --all --timeout=180s")
	w.await("kubectl -n shop exec deployment/hook -- /bin/sh -c '"+fetch("shop", "config")+"'", "served")
	w.write("clients.yaml", fmt.Sprintf(rolling, "api", "node2", fetch("shop", "config")+" || exit 1; "+calls("orders"))+
		fmt.Sprintf(rolling, "web", "node1", calls("api"))+fmt.Sprintf(rolling, "operator", "node1", calls("orders", "billing")))
	w.run("kubectl -n shop apply -f clients.yaml; kubectl -n shop wait --for=condition=Available deployment --all --timeout=180s")
}

// followProtect repeats the command until it is done, and runs the first remedy of each blocker once. It accepts the
// risk of too little traffic, because the test learns for minutes instead of days.
func followProtect(w *workstation) {
	remedy, done := regexp.MustCompile(`(?m)^  run: (.*)$`), map[string]bool{}
	for deadline := time.Now().Add(6 * time.Minute); time.Now().Before(deadline); time.Sleep(3 * time.Second) {
		out, code := w.try("kubectl bulkhead protect -n shop --accept traffic --close --yes")
		if w.t.Logf("exit code %d:\n%s", code, out); code == 0 {
			return
		} else if code != 4 {
			w.t.FailNow()
		}
		for _, m := range remedy.FindAllStringSubmatch(out, -1) {
			if command := m[1]; !done[command] {
				done[command] = true
				w.run(command)
			}
		}
		w.run("for d in $(kubectl -n shop get deployment -o name); do kubectl -n shop rollout status $d --timeout=180s; done >/dev/null")
	}
	w.t.Fatal("protect did not finish")
}

func checkNothingDenied(w *workstation) {
	var graph struct {
		Edges []struct {
			Client, Server, Verdict string
			Denied                  int
		}
	}
	if err := json.Unmarshal([]byte(w.run("kubectl bulkhead -n shop graph -o json")), &graph); err != nil || len(graph.Edges) == 0 {
		w.t.Fatalf("graph: %v, %v", graph, err)
	}
	for _, e := range graph.Edges {
		if e.Denied > 0 || e.Verdict == "deny" || e.Verdict == "alert" {
			w.t.Errorf("the map has a red line: %+v", e)
		}
	}
	if alerts := w.run("kubectl bulkhead -n shop alerts -o name"); alerts != "" {
		w.t.Errorf("alerts:\n%s", w.run("kubectl bulkhead -n shop alerts -o wide"))
	}
}
