//go:build e2e && threenodes

package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

const (
	awaitVault = "kubectl -n vault rollout status deployment/db --timeout=180s; kubectl -n vault rollout status daemonset/agent --timeout=180s"
	// fromAgent prints the ports of the newest pod of db that the agent on the same node reaches, among those in $ports.
	fromAgent = `set -- $(kubectl -n vault get pod -l app=db --sort-by=.metadata.creationTimestamp -o 'jsonpath={.items[-1].status.podIP} {.items[-1].spec.nodeName}')
		agent=$(kubectl -n vault get pod -l app=agent --field-selector spec.nodeName=$2 -o name)
		echo "[$(for p in $ports; do kubectl -n vault exec $agent -- /bin/sh -c "nc -w 2 $1 $p -e true 2>/dev/null && echo $p" 2>/dev/null || true; done | xargs)]"`
	allVaultPorts = "ports='5432 7000 8081 8082 8443 9187'; "
	fromOutside   = `for n in 1 2; do printf 'GET / HTTP/1.0\r\n\r\n' | busybox nc -w 20 172.30.0.$n 30443 | grep served; done`
	fromAPIServer = "kubectl get --request-timeout 5s --raw /api/v1/namespaces/vault/services/hook:9443/proxy/"
	// portForward calls a port that is closed to the node.
	portForward = `: >forward.log; kubectl -n vault port-forward deployment/db 15432:5432 >forward.log 2>&1 & trap "kill $!" EXIT
		until grep -q Forwarding forward.log; do kill -0 $!; sleep .2; done; busybox wget -Y off -q -O - http://127.0.0.1:15432/`
	dbRestarts = "kubectl -n vault get pod -l app=db -o 'jsonpath=[{..restartCount}]'"

	hookPolicy = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: hook, namespace: vault},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{apiServer: true}], ports: [{port: 9443}]}]}}`
)

// TestProtectClosesNode closes the node of a database. A pod on the host network must keep only its observed call, and no
// probe may fail through a restart of the daemons, a move, a release that changes the port of a probe, a reboot and a drain.
func TestProtectClosesNode(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	objects, err := os.ReadFile("testdata/close-node.yaml")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t, built)
	w.run("helm upgrade --install bulkhead " + load(t, built, "v0.0.2") + " --namespace bulkhead-system --create-namespace --reuse-values")
	awaitRollout(t)
	w.write("vault.yaml", string(objects))
	w.run("kubectl create namespace vault; kubectl label namespace vault bulkhead.dev/mode=learn")
	w.await("kubectl -n vault get serviceaccount -o name", "default")
	w.run("kubectl apply -f vault.yaml; " + awaitVault)
	w.await("ports=9187; "+fromAgent, "[9187]")
	w.await(fromOutside, "served\nserved")
	w.await("kubectl bulkhead -n vault graph", "TCP/9187", "TCP/8443")

	const protect = "kubectl bulkhead protect vault/db --yes --accept start"
	w.await(protect+",traffic --answer published:vault/db:TCP/8443=outside", "1 of 1 service is enforced")
	w.exits(4, protect+" --close-node", "TCP/9187 was observed")
	w.await(protect+" --close-node", "--accept traffic:vault/db")
	w.await(protect+",traffic --close-node", "block unknown calls from the node to vault/db", "To revert this change:")

	w.run("kubectl -n vault expose deployment db --name hook --port 9443")
	w.write("hook.yaml", "---\n"+hookPolicy)
	w.run("kubectl apply -f hook.yaml")

	// The answer "outside" admits the addresses of nodes, under which the clients of a node port arrive.
	wantClosed := func() {
		t.Helper()
		w.await(allVaultPorts+fromAgent, "[8443 9187]")
		w.run(fromOutside, "served\nserved")
		w.await(fromAPIServer, "served")
		w.await(portForward, "served")
		wantNoFailedProbe(w)
	}
	wantClosed()
	w.await("kubectl bulkhead -n vault alerts", "vault/db")
	w.run("kubectl bulkhead exposure vault/db", "vault/agent")

	w.run("kubectl -n bulkhead-system rollout restart daemonset")
	awaitRollout(t)
	wantClosed()
	const release = `kubectl -n vault patch deployment db --type json -p '[{"op": "replace", "path": "/spec/template/spec/%s", "value": %s}]'; ` + awaitVault
	w.run(fmt.Sprintf(release, "nodeSelector", `{"kubernetes.io/hostname": "node1"}`))
	wantClosed()
	w.run(fmt.Sprintf(release, "initContainers/0/startupProbe/httpGet/port", "7000"))
	wantClosed()

	w.run("kubectl label node node2 vault=db; " + fmt.Sprintf(release, "nodeSelector", `{"vault": "db"}`))
	wantClosed()
	if restarts := w.run("kubectl -n vault get pod -o jsonpath={..restartCount}"); strings.Trim(restarts, "0 ") != "" {
		t.Errorf("restarts: %s", restarts)
	}

	if out, err := exec.Command("../../test/kube/cluster", "reboot", "2").CombinedOutput(); err != nil {
		t.Fatalf("reboot: %v: %s", err, out)
	}
	w.await(dbRestarts, "[1 1]")
	w.await(fromOutside, "served\nserved")
	awaitRollout(t)
	wantClosed()
	w.run(dbRestarts, "[1 1]")

	t.Cleanup(func() { kubectl("", "uncordon", "node2") })
	w.run("kubectl label node node1 vault=db; kubectl drain node2 --ignore-daemonsets --delete-emptydir-data --force --timeout=180s; " + awaitVault)
	wantClosed()
	w.run(dbRestarts, "[0 0]")
	w.await("kubectl bulkhead -n vault graph", "TCP/8083")

	// The API server, now on the pod's node, passed only because of its rule.
	w.run("kubectl delete -f hook.yaml")
	w.await(fromAPIServer+" || echo is blocked", "is blocked")
	w.run("kubectl label node node1 node2 vault-; kubectl delete namespace vault --wait=false")
}

// wantNoFailedProbe verifies that no call of the kubelet to the namespace vault was dropped.
func wantNoFailedProbe(w *workstation) {
	w.t.Helper()
	// A probe can fail while its pod ends, but then the connection is refused.
	events := w.run("kubectl -n vault get event --field-selector type=Warning -o jsonpath={..message}")
	if strings.Contains(events, "timeout") || strings.Contains(events, "deadline") {
		w.t.Errorf("warnings: %s", events)
	}
	// The kubelet would not report a packet that it had to repeat. No other client calls these ports.
	denied := w.await("kubectl bulkhead -n vault flows --verdict deny --since 1h", "TCP/8082")
	if strings.Contains(denied, "TCP/8083") || strings.Contains(denied, "TCP/8084") {
		w.t.Errorf("the kubelet was denied:\n%s", denied)
	}
}
