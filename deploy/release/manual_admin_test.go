//go:build e2e

package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// narrowDB is the policy of db without its only client.
const narrowDB = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress, Egress]
  ingress:
  # The next release.
  - from: [{podSelector: {matchLabels: {app: api, track: canary}}}]
    ports: [{protocol: TCP, port: 8080}]
`

const brokenEdge = "shop/api → shop/db TCP/8080"

// asClusterAdmin follows the manual from the first status to the export.
func asClusterAdmin(w *workstation) {
	w.deployApplication("shop")
	for _, section := range []func(*workstation){
		rollOut, useTheMap, changePolicy, fixDeniedConnection, switchOff, leaveGitOpsAlone, moveSettings, reportErrors,
	} {
		section(w)
	}
}

// documented returns a command after checking that a page of the manual has it.
func (w *workstation) documented(command string) string {
	w.t.Helper()
	pages, err := filepath.Glob("../../docs/*/*.md")
	for _, name := range pages {
		if page, err := os.ReadFile(name); err == nil && strings.Contains(string(page), command) {
			return command
		}
	}
	w.t.Errorf("the manual lacks the command %q (%v)", command, err)
	return command
}

func rollOut(w *workstation) {
	w.await(w.documented("kubectl bulkhead -n shop graph"), "→ shop/api TCP/8080", "→ shop/db TCP/8080", "→ kube-system/coredns UDP/53")
	w.run(w.documented("kubectl bulkhead status"))
	w.run(w.documented("kubectl bulkhead doctor"))
	if out := w.run(w.documented("kubectl bulkhead -n shop learn"), "shop/db"); strings.Contains(out, "kube-system/") {
		w.t.Errorf("-n shop lists other namespaces")
	}
	w.run(w.documented("kubectl bulkhead -n shop policy generate > policies.yaml"))
	w.run(w.documented("kubectl apply -f policies.yaml"), "db created", "api created", "web created")
	w.run("kubectl bulkhead policy apply -f policies.yaml --yes", "unchanged  Policy shop/db")
	if out := w.run(w.documented("kubectl label namespace shop bulkhead.dev/mode=enforce --overwrite --field-manager=bulkhead --dry-run=server")); strings.Contains(out, "would deny") {
		w.t.Errorf("the generated policies deny recorded connections")
	}
	w.run(w.documented("kubectl label namespace shop bulkhead.dev/mode=enforce --overwrite --field-manager=bulkhead"))
	w.awaitTraffic("shop", "web", "db", false)
	w.awaitTraffic("shop", "web", "api", true)
	w.awaitTraffic("shop", "api", "db", true)

	w.run(w.documented("kubectl bulkhead mode shop/web alert"), "shop/web: alert")
	w.run("kubectl get namespace shop -o yaml", "mode.bulkhead.dev/web: alert")
	w.run("kubectl bulkhead -n shop policy rollback --yes", "shop/web: alert → default")
	w.run(w.documented("kubectl bulkhead mode -n shop enforce")+" --yes", "nothing to change")
}

// useTheMap applies a policy as the map's editor does, and leaves it unconfirmed.
func useTheMap(w *workstation) {
	ui := w.command(context.Background(), "echo $$; exec "+w.documented("kubectl bulkhead ui"))
	stdout, err := ui.StdoutPipe()
	if err == nil {
		err = ui.Start()
	}
	var pid int
	lines := bufio.NewReader(stdout)
	if err == nil {
		_, err = fmt.Fscanln(lines, &pid)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	defer func() {
		_ = syscall.Kill(pid, syscall.SIGTERM)
		_ = ui.Wait()
		w.run("! kubectl -n shop get bhp extra", "not found")
	}()
	line, _ := lines.ReadString('\n')
	_, link, _ := strings.Cut(strings.TrimSpace(line), "once: ")
	origin, _, _ := strings.Cut(link, "/open/")
	const curl = "curl -sS --noproxy '*' -b cookies -c cookies "
	_, home, _ := strings.Cut(w.run(curl+link, "url=/"), "url=")
	home = origin + strings.TrimSuffix(home, `">`)
	w.run(curl+home+"v1/graph >graph.json; grep -o shop/db graph.json", "shop/db")
	w.write("request.json", fmt.Sprintf(`{"files": [{"name": "new.yaml", "data": %q}], "confirmWithin": "1h"}`, strings.Replace(narrowDB, "name: db", "name: extra", 1)))
	w.run(curl+"-H 'Origin: "+origin+"' -d @request.json "+home+"v1/policies", `"created":["Policy shop/extra"]`)
	w.run(curl+home+"v1/status | grep -o pending", "pending")
	w.run("kubectl -n shop get bhp extra")
}

func changePolicy(w *workstation) {
	w.write("db.yaml", narrowDB)
	w.await(w.documented("kubectl apply --dry-run=server -f db.yaml"), "Warning: would deny "+brokenEdge)
	w.exits(1, w.documented("kubectl bulkhead policy simulate -f db.yaml"), "breaks  "+brokenEdge)
	w.run("kubectl bulkhead policy diff -f db.yaml", "would change  Policy shop/db", "breaks  "+brokenEdge)
	w.exits(3, w.documented("kubectl bulkhead policy apply -f db.yaml"), brokenEdge, "nothing was changed")
	w.await(w.documented("kubectl -n shop get bhp")+" db -o jsonpath='{.status.activeNodes} of {.status.nodes}'", "2 of 2")

	w.run(w.documented("kubectl bulkhead policy apply --shadow -f db.yaml"), "created    Policy shop/db.shadow")
	w.await(w.documented("kubectl bulkhead -n shop policy shadow db"), brokenEdge)
	w.awaitTraffic("shop", "web", "db", false)
	w.awaitTraffic("shop", "api", "db", true)
	if out := w.exits(3, w.documented("kubectl bulkhead -n shop policy promote db"), "is not ready"); strings.Contains(out, "all nodes") {
		w.t.Errorf("the evidence of a node is missing")
	}
	w.run("kubectl bulkhead -n shop policy delete --shadow db", "removed    Policy shop/db.shadow")
}

func fixDeniedConnection(w *workstation) {
	w.run("kubectl apply -f db.yaml", "Warning: would deny "+brokenEdge)
	w.awaitTraffic("shop", "api", "db", false)
	w.await(w.documented("kubectl bulkhead -n shop flows --verdict deny")+" | grep shop/api", "shop/db")
	w.exits(3, w.documented("kubectl bulkhead -n shop trace api db TCP/8080"), "is isolated by shop/db")
	w.run(w.documented("kubectl bulkhead -n shop policy rollback")+" --dry-run", "would change  Policy shop/db", "opens  "+brokenEdge)

	// The outage has its own alert, beside the earlier one of the shadow.
	const blocked = "shop/api was blocked from calling shop/db on TCP/8080"
	id := strings.Fields(w.await(w.documented("kubectl bulkhead -n shop alerts")+" | grep '"+blocked+"'", blocked))[0]
	w.await("kubectl bulkhead alerts show "+id, "kubectl bulkhead undo")
	w.run(strings.Replace(w.documented("kubectl bulkhead alerts allow ID -f db.yaml"), "ID", id, 1)+" --yes", "changed    Policy shop/db", "written  db.yaml")
	w.awaitTraffic("shop", "api", "db", true)
	if file := w.read("db.yaml"); !strings.HasPrefix(file, narrowDB) || file == narrowDB {
		w.t.Errorf("want the file with one more rule, got:\n%s", file)
	}

	w.run("kubectl bulkhead policy apply -f db.yaml", "unchanged  Policy shop/db")
	w.run(w.documented("kubectl bulkhead -n shop policy history"), "Policy shop/db")
	w.run(w.documented("kubectl bulkhead -n shop policy rollback")+" --yes", "changed    Policy shop/db")
	w.awaitTraffic("shop", "api", "db", false)
}

func switchOff(w *workstation) {
	w.run(w.documented("kubectl bulkhead mode --all learn"))
	w.awaitTraffic("shop", "api", "db", true)
	w.run("kubectl bulkhead status", "emergency switch")
	w.await("kubectl bulkhead doctor", "emergency switch")
	w.run("kubectl bulkhead audit | grep kubectl", "admin")
	w.run(w.documented("kubectl bulkhead mode --lift") + " --yes")
	w.awaitTraffic("shop", "api", "db", false)
}

func leaveGitOpsAlone(w *workstation) {
	w.run("kubectl -n shop annotate bhp db argocd.argoproj.io/tracking-id=store:bulkhead.dev/Policy:shop/db")
	const generation = "kubectl -n shop get bhp db -o jsonpath={.metadata.generation}"
	before := w.run(generation)
	w.exits(3, "kubectl bulkhead policy apply -f db.yaml --yes >patch.yaml", `managed by Argo CD ("store")`)
	if after := w.run(generation); after != before {
		w.t.Errorf("the managed policy changed from generation %s to %s", before, after)
	}
	w.write("base.yaml", narrowDB)
	w.write("kustomization.yaml", "resources: [base.yaml]\npatches: [{path: patch.yaml}]\n")
	w.run("kubectl apply -k .", "db configured")
	w.awaitTraffic("shop", "api", "db", true)
}

func moveSettings(w *workstation) {
	const inPod = "kubectl -n bulkhead-system exec -i daemonset/bulkhead -c bulkheadd -- bulkhead "
	w.write("old.yaml", strings.NewReplacer("name: db", "name: old", "app: db", "app: web").Replace(narrowDB))
	w.run(inPod + "policy apply -f - --yes --wait <old.yaml; " + inPod + "mode shop/web alert")
	w.await("kubectl bulkhead status", "kubectl bulkhead export")
	w.run(w.documented("kubectl bulkhead export > objects.yaml"))
	w.exits(3, w.documented("kubectl bulkhead export --release"), "nothing was changed")
	w.run(w.documented("kubectl apply -f objects.yaml"), "old created")
	w.run(w.documented("kubectl bulkhead export --release"), "released  Policy shop/old", "released  mode of shop/web")
	w.run("kubectl bulkhead -n shop policy get | grep shop/old", "kubernetes")
	w.run("kubectl bulkhead mode shop/web", "alert")
	w.run("kubectl bulkhead export", "no policy or mode is set by command")
}

// futureDaemon is a pod that greets the plugin as an incompatible release would.
const futureDaemon = `
apiVersion: v1
kind: Pod
metadata: {name: future, namespace: shop, labels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: bulkheadd, image: "localhost/pause:1", volumeMounts: [{name: bin, mountPath: /future}], env: [{name: PATH, value: "/future:/bin"}]}]
  volumes: [{name: bin, configMap: {name: future, defaultMode: 0755}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: future, namespace: shop}
data:
  bulkhead: |
    #!/bin/sh
    echo '{"protocol": 999, "version": "v99.0.0"}'
`

func reportErrors(w *workstation) {
	w.write("future.yaml", futureDaemon)
	w.run("kubectl apply -f future.yaml; kubectl -n shop wait --for=condition=Ready pod/future --timeout=120s")
	w.run("kubectl config set-cluster gone --server=https://127.0.0.1:1; kubectl config set-context gone --cluster=gone --user=admin")
	for _, tt := range []struct {
		flags string
		code  int
		want  string
	}{
		{"--as nobody", 3, "is forbidden"},
		{"--context gone", 1, "cannot reach the Kubernetes API server"},
		{"--bulkhead-namespace shop", 1, "version mismatch"},
	} {
		if out := w.exits(tt.code, "kubectl bulkhead status "+tt.flags, w.documented(tt.want)); strings.Count(out, "\n") != 1 {
			w.t.Errorf("%s: want one line, got:\n%s", tt.flags, out)
		}
	}
}
