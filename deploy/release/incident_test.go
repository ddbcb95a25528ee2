//go:build e2e && faults

package main

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

const onlyWeb = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: api},
  spec: {podSelector: {matchLabels: {app: api}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}`

const noClient = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {matchLabels: {app: web}}}}`

// TestIncident stages a segmentation test, a dropped client and a quarantine in an enforced namespace.
func TestIncident(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	w, chart := newWorkstation(t, built), load(t, built, "v0.0.1")
	t.Cleanup(func() { uninstall(w) })
	w.run("helm install bulkhead " + chart + " -n bulkhead-system --create-namespace")
	awaitRollout(t)

	w.deployApplication("shop")
	w.await("kubectl bulkhead -n shop graph", "→ shop/api", "→ shop/db")
	w.write("policies.yaml", strings.Join([]string{"", onlyAPI, onlyWeb, noClient}, "\n---\n"))
	w.run("kubectl -n shop apply -f policies.yaml; kubectl label namespace shop bulkhead.dev/mode=enforce")

	t.Run("matrix", func(t *testing.T) { probeAndAcknowledge(w.in(t)) })
	t.Run("dropped client", func(t *testing.T) { dropClient(w.in(t)) })
	t.Run("quarantined replica", func(t *testing.T) { quarantineReplica(w.in(t)) })
}

// inTier returns the command that runs a script in a pod of the shop.
func inTier(tier, script string) string {
	return fmt.Sprintf("kubectl -n shop exec deployment/%s -- /bin/sh -c '%s'", tier, script)
}

func probeAndAcknowledge(w *workstation) {
	const protect = "kubectl bulkhead -n shop protect --dry-run"
	withoutNumbers := func(out string) string { return regexp.MustCompile(`\d+`).ReplaceAllString(out, "N") }
	w.try(inTier("db", fetch("shop", "absent"))) // its first lookup is an allowed call, which an acknowledgement keeps
	time.Sleep(20 * time.Second)                 // a denied call would show that the rules are active, but would be a part of the matrix
	before := withoutNumbers(w.await(protect, "enforced"))
	for _, pair := range [][2]string{{"web", "db"}, {"api", "web"}, {"db", "web"}, {"db", "api"}} {
		w.awaitTraffic("shop", pair[0], pair[1], false)
	}
	time.Sleep(15 * time.Second) // until the counters of the retransmissions are read
	w.awaitMatch(protect, "the denied calls", func(out string) bool { return withoutNumbers(out) != before })
	w.run("kubectl bulkhead -n shop alerts ack --all")
	w.awaitMatch(protect, before, func(out string) bool { return withoutNumbers(out) == before })
}

func dropClient(w *workstation) {
	const alerts = "kubectl bulkhead alerts -A -o json"
	if out := w.run(alerts); strings.Contains(out, "notInImage") {
		w.t.Fatal("a program of an image has raised an alert")
	}
	began := time.Now()
	w.run(inTier("api", "cp /bin/sh /tmp/nc; (sleep 120 | /tmp/nc db.shop.svc.cluster.local 8080) >/dev/null 2>&1 &"))
	w.await("sleep 1; "+alerts, "notInImage", "/tmp/nc")
	took := time.Since(began).Round(time.Second)
	w.t.Logf("the alert took %v", took)
	if took > 90*time.Second {
		w.t.Error("want at most 90 s")
	}
	w.awaitTraffic("shop", "api", "db", true)
}

func quarantineReplica(w *workstation) {
	w.run("kubectl -n shop scale deployment/api --replicas 3; kubectl -n shop rollout status deployment/api")
	pod := w.run("kubectl -n shop get pods -l app=api -o jsonpath={.items[0].metadata.name}")
	service := w.run("kubectl -n shop get service api -o jsonpath={.spec.clusterIP}")
	w.run("kubectl bulkhead -n shop quarantine " + pod + " --yes")
	defer w.run("kubectl bulkhead -n shop quarantine " + pod + " --lift --yes")

	const calls = 500
	const script = `for i in $(seq %d); do printf "GET / HTTP/1.0\r\n\r\n" | nc -w 20 %s 8080 | grep served & sleep 0.05; done; wait`
	out, _ := w.try(inTier("web", fmt.Sprintf(script, calls, service)))
	served := strings.Count(out, "served")
	w.t.Logf("%d of %d calls connected within 20 s", served, calls)
	if 100*served < 99*calls {
		w.t.Error("want at least 99 %")
	}
}
