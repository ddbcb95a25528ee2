//go:build e2e

package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// procedure has the steps of "Bulkhead blocks production" in the troubleshooting guide.
type procedure struct{ open, diagnose, enforce string }

// readProcedure returns the steps, with each call of bulkhead replaced by program.
func readProcedure(t *testing.T, program string) procedure {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/troubleshooting.md")
	sections := strings.Split(string(page), "\n## ")
	if err != nil || len(sections) < 2 || !strings.HasPrefix(sections[1], "Bulkhead blocks production\n") {
		t.Fatalf("the guide does not begin with the procedure: %v", err)
	}

	var steps []string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(sections[1], -1) {
		steps = append(steps, strings.ReplaceAll(block[1], "bulkhead ", program+" "))
	}
	if len(steps) != 3 {
		t.Fatalf("the procedure has %d blocks of commands, want 3", len(steps))
	}
	return procedure{steps[0], steps[1], steps[2]}
}

const apiOnly = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: outage},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]}}`

// endOutages follows the procedure while a daemon is frozen, and after an upgrade to a missing image.
func endOutages(w *workstation) {
	p := readProcedure(w.t, "kubectl bulkhead")
	open := func() {
		began := time.Now()
		w.run(p.open, "all rules there were removed")
		w.t.Logf("the switch took %v", time.Since(began))
	}
	w.deployApplication("outage")
	w.write("db.yaml", apiOnly)
	w.run("kubectl label namespace outage bulkhead.dev/mode=enforce; kubectl apply -f db.yaml")
	w.awaitTraffic("outage", "web", "db", false)

	// The plugin connects to node1 first.
	const signal = "%s on %d sh -c 'kill -%s $(cat /run/bulkhead/api.sock.lock)'"
	cluster := w.command(w.t.Context(), "").Path
	for _, node := range []int{2, 1} {
		w.run(fmt.Sprintf(signal, cluster, node, "STOP"))
		open()
		w.awaitTraffic("outage", "web", "db", true)
		w.run(fmt.Sprintf(signal, cluster, node, "CONT"))
		w.await(fmt.Sprintf("kubectl bulkhead alerts --kind daemon-down -o wide | grep 'daemon of node%d'", node), "admin removed all rules")
		w.await("kubectl bulkhead status --details", "EMERGENCY", "2 nodes alive")
		w.run(p.enforce)
		w.awaitTraffic("outage", "web", "db", false)
	}

	w.run("kubectl -n bulkhead-system set image daemonset/bulkhead-holder '*=localhost/missing:1'")
	w.run("kubectl -n bulkhead-system set image daemonset/bulkhead '*=localhost/missing:1'")
	down := regexp.MustCompile(`daemon of (node.)`).FindStringSubmatch(w.await("kubectl bulkhead status | grep '^no daemon'", "daemon of"))[1]
	w.exits(1, p.diagnose, "the daemon of "+down)
	w.write("late.yaml", fmt.Sprintf(tier, "outage", "late", down, "sleep 1200"))
	w.run("kubectl apply -f late.yaml")
	w.await("kubectl bulkhead alerts --kind daemon-down -o wide", "the daemon of "+down+" has not answered")

	if out, code := w.try(strings.Replace(p.open, "--all", "--as nobody --all", 1)); code == 0 {
		w.t.Errorf("a user without permissions has set the switch: %s", out)
	}
	open()
	w.run("kubectl -n outage wait --for=condition=Available deployment/late --timeout=180s")
	w.awaitTraffic("outage", "late", "db", true)

	w.run("kubectl -n bulkhead-system rollout undo daemonset/bulkhead daemonset/bulkhead-holder")
	awaitRollout(w.t)
	w.await("kubectl bulkhead alerts --kind daemon-down -o wide", "refused: outage/late")
	w.run("kubectl bulkhead audit --node "+down, "without the daemon")
	w.awaitTraffic("outage", "late", "db", true)
	w.await("kubectl bulkhead status --details", "EMERGENCY", "2 nodes alive") // a lift fails unless it reaches both
	w.run(p.enforce)
	w.awaitTraffic("outage", "late", "db", false)
	w.awaitTraffic("outage", "api", "db", true)
}

// breakConfig keeps the daemon from starting.
const breakConfig = "echo 'defaultMode: typo' >/etc/bulkhead/bulkheadd.yaml; rm -f /var/lib/bulkhead/last-valid-bulkheadd.yaml"

// TestHostOutage follows the procedure on a host whose daemon is frozen, and whose daemon crashes at every start.
func TestHostOutage(t *testing.T) {
	t.Parallel()
	p := readProcedure(t, "bulkhead")
	h := boot(t)
	// The watchdog would end the first outage before a slow machine has followed the procedure.
	h.sh(`mkdir /etc/systemd/system/bulkheadd.service.d; printf '[Service]\nWatchdogSec=0\n' >/etc/systemd/system/bulkheadd.service.d/frozen.conf`)
	h.sh(importBusybox + "; apt-get install -qq /share/bulkhead.deb; bulkhead-cni install")
	h.sh("podman run -d --name web --label app=web --ip 10.88.0.99 localhost/bb:1 nc -ll -p 90 -e echo served")
	h.sh(`echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {matchLabels: {app: web}}}}' |
		bulkhead policy apply -f - --mode enforce --yes`)
	const call = "podman run --rm --label app=client localhost/bb:1 nc -w %d 10.88.0.99 90 | grep served"
	passes, isBlocked := fmt.Sprintf(call, 60), "! "+fmt.Sprintf(call, 2)

	for _, outage := range []struct{ begin, repair string }{
		{"systemctl kill -s STOP bulkheadd", "systemctl kill -s CONT bulkheadd"},
		{breakConfig + "; systemctl kill -s KILL bulkheadd", "rm /etc/bulkhead/bulkheadd.yaml"},
	} {
		h.sh(outage.begin)
		h.sh("! podman run --rm --name refused localhost/bb:1 true")
		h.sh("! setpriv --reuid 65534 --regid 65534 --clear-groups " + strings.TrimSpace(p.open))

		began := time.Now()
		out := h.sh(p.open)
		t.Logf("the switch took %v: %s", time.Since(began), out)
		h.sh(passes)

		h.sh(outage.repair)
		h.eventually("the daemon with the switch", "bulkhead status | grep EMERGENCY")
		h.sh(passes)
		h.eventually("the report of the downtime", "bulkhead alerts --kind daemon-down -o wide | grep 'refused.*emergency switch'")
		t.Log(h.sh(p.diagnose))

		h.sh(p.enforce)
		h.sh("podman run --rm localhost/bb:1 true; " + isBlocked)
	}
}
