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
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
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
	// instance is the pod that an operator creates for a Database. The arguments are the name and UID of the
	// Database, and the pod's number, node and script.
	instance = `
---
apiVersion: v1
kind: Pod
metadata:
  name: %[1]s-%[3]d
  labels: {app.kubernetes.io/name: database, app.kubernetes.io/managed-by: operator, example.com/cluster: %[1]s}
  ownerReferences: [{apiVersion: example.com/v1, kind: Database, name: %[1]s, uid: %[2]s, controller: true}]
spec:
  nodeName: %[4]s
  terminationGracePeriodSeconds: 3
  containers: [{name: a, image: "localhost/pause:1", command: [/bin/sh, -c, '%[5]s'], readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}}]
`
	callHook = "kubectl get --request-timeout=5s --raw /api/v1/namespaces/shop/services/hook:8080/proxy/"
	settle   = "for d in $(kubectl -n shop get deployment -o name); do kubectl -n shop rollout status $d --timeout=180s; done >/dev/null; " +
		"kubectl -n shop wait --for=condition=Ready pod -l example.com/cluster --timeout=180s; " +
		"for j in $(kubectl -n shop get job -o name); do kubectl -n shop wait --for=condition=Complete $j --timeout=180s; done"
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
	t.Run("administrator", func(t *testing.T) {
		w := w.in(t)
		w.await(callHook, "served")
		w.await("kubectl bulkhead -n shop graph", "→ shop/api TCP/8080", "→ shop/orders TCP/8080", "→ shop/billing TCP/8080", "→ shop/hook TCP/8080")
		followProtect(w)
		changeEverything(w, load(t, built, "v0.0.2"))
		checkNothingDenied(w, "shop")

		w.awaitTraffic("shop", "web", "orders", false)
		w.await("kubectl bulkhead -n shop alerts", "shop/orders")
		if alerts := strings.Fields(w.run("kubectl bulkhead -n shop alerts -o name")); len(alerts) != 1 {
			t.Errorf("one wrong call raised the alerts %q", alerts)
		}
		w.run("kubectl delete namespace shop --wait=false")
	})
	t.Run("takeover", func(t *testing.T) { takeOverNamespace(w.in(t)) })
	w.deployApplication("team")
	t.Run("team", func(t *testing.T) { protectAsTeam(w.in(t)) })
	t.Run("files", func(t *testing.T) { protectWithFiles(w.in(t)) })
	t.Run("story", func(t *testing.T) { threeWays(w.in(t)) })
}

// calls returns a script that serves HTTP and calls servers once a second.
func calls(servers ...string) string {
	script := serve + "; for i in $(seq 3600); do "
	for _, server := range servers {
		script += fetch("shop", server) + "; "
	}
	return script + "sleep 1; done"
}

func deployShop(w *workstation) {
	objects, err := os.ReadFile("testdata/protect.yaml")
	if err != nil {
		w.t.Fatal(err)
	}
	w.write("kind.yaml", databaseKind)
	w.run("kubectl create namespace shop; kubectl apply -f kind.yaml; kubectl wait --for=condition=Established crd/databases.example.com")
	w.await("kubectl -n shop get serviceaccount -o name", "default")
	w.run(`for name in orders billing; do printf -- "---\n{apiVersion: example.com/v1, kind: Database, metadata: {name: $name}}\n"; done | kubectl -n shop create -f -`)
	w.write("servers.yaml", string(objects)+fmt.Sprintf(rolling, "config", "node2", calls())+fmt.Sprintf(rolling, "hook", "node1", calls()))
	w.write("instances.yaml", instances(w, 1, "node2"))
	w.run("kubectl -n shop apply -f servers.yaml -f instances.yaml; " + settle)
	w.awaitTraffic("shop", "hook", "config", true)
	w.write("clients.yaml", fmt.Sprintf(rolling, "api", "node2", fetch("shop", "config")+" || exit 1; "+calls("orders"))+
		fmt.Sprintf(rolling, "web", "node1", calls("api"))+fmt.Sprintf(rolling, "operator", "node1", calls("orders", "billing")))
	w.run("kubectl -n shop apply -f clients.yaml; " + settle)
}

// instances returns a pod for each Database.
func instances(w *workstation, number int, node string) (text string) {
	for _, name := range []string{"orders", "billing"} {
		text += fmt.Sprintf(instance, name, w.run("kubectl -n shop get database "+name+" -o jsonpath={.metadata.uid}"), number, node, calls())
	}
	return text
}

// changeEverything rolls, moves and scales the application, upgrades Bulkhead, and uses each dependency again.
func changeEverything(w *workstation, chart string) {
	w.run("kubectl -n shop rollout restart deployment; " + settle)
	w.write("moved.yaml", instances(w, 2, "node3"))
	w.run(`kubectl -n shop apply -f moved.yaml; for d in $(kubectl -n shop get deployment -o name); do kubectl -n shop patch $d -p '{"spec":{"template":{"spec":{"nodeSelector":{"kubernetes.io/hostname":"node3"}}}}}'; done; ` + settle)
	w.write("scaled.yaml", instances(w, 3, "node1"))
	w.run("kubectl -n shop delete pod orders-1 billing-1; kubectl -n shop apply -f scaled.yaml; kubectl -n shop scale deployment --all --replicas=2; " + settle)
	w.run("helm upgrade bulkhead " + chart + " --namespace bulkhead-system --reuse-values --wait")
	awaitRollout(w.t)
	w.run("kubectl -n shop create job --from=cronjob/report report-29000000; " + settle)
	w.run(callHook, "served")
	for _, edge := range [][2]string{{"web", "api"}, {"api", "orders"}, {"operator", "orders"}, {"operator", "billing"}} {
		w.awaitTraffic("shop", edge[0], edge[1], true)
	}
	w.run("kubectl bulkhead protect -n shop", "8 of 8 services are enforced")
	if restarts := w.run("kubectl -n shop get pod -o jsonpath={..restartCount}"); strings.Trim(restarts, "0 ") != "" {
		w.t.Errorf("a pod lost its start-only dependency; restarts: %s", restarts)
	}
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
				w.run("kubectl -n shop apply -f instances.yaml") // an operator recreates its pods
			}
		}
		w.run(settle)
	}
	w.t.Fatal("protect did not finish")
}

func checkNothingDenied(w *workstation, namespace string) {
	var graph struct {
		Edges []struct {
			Client, Server, Verdict string
			Denied                  int
		}
	}
	if err := json.Unmarshal([]byte(w.run("kubectl bulkhead graph -o json -n "+namespace)), &graph); err != nil || len(graph.Edges) == 0 {
		w.t.Fatalf("graph: %v, %v", graph, err)
	}
	for _, e := range graph.Edges {
		if e.Denied > 0 || e.Verdict == "deny" || e.Verdict == "alert" {
			w.t.Errorf("the map has a red line: %+v", e)
		}
	}
	if alerts := w.run("kubectl bulkhead alerts -o name -n " + namespace); alerts != "" {
		w.t.Errorf("alerts:\n%s", w.run("kubectl bulkhead alerts -o wide -n "+namespace))
	}
}

// printed returns the last command that follows a label in an output.
func (w *workstation) printed(out, label string) string {
	w.t.Helper()
	all := regexp.MustCompile(label+` +(.*)`).FindAllStringSubmatch(out, -1)
	if all == nil {
		w.t.Fatalf("no %q in:\n%s", label, out)
	}
	return all[len(all)-1][1]
}

// protectAsTeam has only the role admin in a namespace. It undoes its steps, and leaves the namespace in mode learn.
func protectAsTeam(admin *workstation) {
	const protect = "kubectl bulkhead protect -n team --yes"
	admin.run("kubectl -n team create rolebinding dev --clusterrole admin --user dev")
	defer admin.run("kubectl -n team delete bhp --all; kubectl label --overwrite namespace team bulkhead.dev/mode=learn")
	dev := admin.as(admin.t, "dev", "team")
	dev.await("kubectl bulkhead graph", "→ team/api TCP/8080", "→ team/db TCP/8080")
	out := dev.exits(4, protect, "write 3 policies")
	dev.await("kubectl bulkhead protect -n team", "enforce the policies of team/api, team/db, team/web")
	dev.run(dev.printed(out, "To revert this change:"))

	admin.run("kubectl label namespace team bulkhead.dev/mode=enforce")
	dev.await("kubectl bulkhead protect -n team", "write policies that only raise alerts")
	dev.exits(4, protect, "Done.")
	dev.awaitTraffic("team", "api", "db", true)
	out = dev.run(protect, "risk: your role cannot check", "3 of 3 services are enforced")
	dev.awaitTraffic("team", "db", "web", false)
	dev.awaitTraffic("team", "api", "db", true)
	dev.exits(4, "kubectl bulkhead protect -n team --close", "close team for future services")
	dev.run(dev.printed(out, "To revert this change:"))
	dev.run(`test -z "$(kubectl get bhp -o name)"`)
}

// protectWithFiles takes each step through files, as for Git. It then closes the namespace directly and undoes that.
func protectWithFiles(w *workstation) {
	const protect = "kubectl bulkhead protect -n team --accept traffic --close --yes"
	w.await("kubectl bulkhead mode team/db", "learn")
	for _, step := range []string{"write 3 policies in mode alert", "enforce the policies of team/api, team/db, team/web", "close team"} {
		w.await("kubectl bulkhead protect -n team --accept traffic --close", step)
		const objects = "kubectl -n team get namespace/team -o jsonpath={.metadata}; kubectl -n team get bhp -o name"
		before := w.run(objects)
		out := w.exits(4, protect+" --out policies", step, "wrote")
		if w.run(objects) != before {
			w.t.Error("--out changed the cluster")
		}
		w.run(w.printed(out, "or run:"))
	}
	w.await(protect+" --out policies && echo done", "3 of 3 services are enforced", "1 call needs your decision", "\ndone") // the wrong call of the team
	w.awaitTraffic("team", "web", "db", false)
	w.awaitTraffic("team", "api", "db", true)

	w.run("kubectl -n team delete bhp default-deny; kubectl label --overwrite namespace team bulkhead.dev/mode=alert")
	w.await("kubectl bulkhead protect -n team --details", "future services of team are open")
	out := w.run(protect, "close team")
	w.write("new.yaml", fmt.Sprintf(tier, "team", "new", "node3", "sleep 1200")+fmt.Sprintf(tier, "team", "newer", "node3", "sleep 1200"))
	w.run("kubectl apply -f new.yaml; kubectl -n team wait --for=condition=Available deployment --all --timeout=180s")
	w.await("kubectl -n team exec deployment/new -- /bin/sh -c '"+fetch("team", "newer")+"' || kubectl bulkhead -n team alerts", "team/new was blocked from calling team/newer on TCP/8080")
	w.run(w.printed(out, "To revert this change:"))
	w.awaitTraffic("team", "new", "newer", true)
	w.run("kubectl get namespace team --show-labels", "bulkhead.dev/mode=alert")
}
