//go:build e2e && faults

package main

import (
	"regexp"
	"runtime"
	"testing"
	"time"
)

const (
	onlyAPI = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]}}`
	everyClient = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: debug}, spec: {podSelector: {}, ingress: [{}]}}`
)

// TestHistoryOutlastsDaemons opens a namespace twice for 15 seconds, and replaces the daemons. Both periods, their
// changes and the calls of the stranger, web, must still be reported.
func TestHistoryOutlastsDaemons(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	w, chart := newWorkstation(t, built), load(t, built, "v0.0.1")
	t.Cleanup(func() { uninstall(w) })
	w.run("helm install bulkhead " + chart + " -n bulkhead-system --create-namespace")
	awaitRollout(t)

	const setMode = "kubectl label namespace vault --overwrite bulkhead.dev/mode="
	w.deployApplication("vault")
	w.awaitTraffic("vault", "web", "db", true)
	w.write("db.yaml", "---\n"+onlyAPI)
	w.write("debug.yaml", "---\n"+everyClient)
	w.run("kubectl -n vault apply -f db.yaml; " + setMode + "enforce")
	w.awaitTraffic("vault", "web", "db", false)
	since := " --since " + time.Now().UTC().Format(time.RFC3339Nano)

	for _, step := range []struct{ open, close string }{
		{setMode + "alert", setMode + "enforce"},
		{"kubectl -n vault apply -f debug.yaml", "kubectl -n vault delete -f debug.yaml"},
	} {
		w.run(step.open)
		end := time.After(15 * time.Second)
		w.awaitTraffic("vault", "web", "db", true)
		<-end
		w.run(step.close)
		w.awaitTraffic("vault", "web", "db", false)
	}
	w.run("kubectl -n bulkhead-system rollout restart daemonset/bulkhead")
	awaitRollout(t)

	for command, pattern := range map[string]string{
		"exposure db --details" + since: `enforced.*open +mode alert.*enforced.*open +a rule admits any client.*enforced.*unknown +a gap.*` +
			`enforce → alert, by kubectl-label.*vault/debug created, by kubectl-client-side-apply.*` +
			`vault/web [^\n]*mode alert, since the change.*vault/web [^\n]*vault/debug[^\n]*since the change`,
		"flows --service db" + since: ` alert +vault/web .* allow +vault/web [^\n]*debug`,
		"policy history":             `debug.*debug`,
	} {
		w.awaitMatch("kubectl bulkhead -n vault "+command, pattern, regexp.MustCompile("(?s)"+pattern).MatchString)
	}
}
