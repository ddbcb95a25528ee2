//go:build e2e && threenodes

package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

const (
	// route is an Ingress. The arguments are its namespace and its Service.
	route = `
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %[2]s, namespace: %[1]s}
spec:
  rules:
  - host: %[2]s.%[1]s.example
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %[2]s, port: {number: 8080}}}}]}
`
	// restoreJob has no labels and no second attempt. The argument is its script.
	restoreJob = `
apiVersion: batch/v1
kind: Job
metadata: {name: restore, namespace: staging}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: a, image: "localhost/pause:1", command: [/bin/sh, -c, '%s']}]}}
`
	secondRelease = "store store --wait --set migrate=true --set 'calls.api={db,cache}' --set-json 'calls.cache=[]'"
)

// TestProtectReleases enforces a Helm application behind Traefik, and then changes it as in docs/guides/releases.md.
// Policy must deny no call, and no change may take more than three command lines of Bulkhead.
func TestProtectReleases(t *testing.T) {
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t, built)
	w.run("helm upgrade --install bulkhead " + load(t, built, "v0.0.2") + " --namespace bulkhead-system --create-namespace --set config.defaultMode=alert")
	awaitRollout(t)
	deployStore(w)

	for _, step := range []struct {
		name   string
		change func(*workstation)
	}{
		{"enforcement", enforceStore},
		{"application", addApplication},
		{"route", addRoute},
		{"release", releaseWithHook},
		{"restore", runRestore},
		{"environment", addEnvironment},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			step.change(w.in(t))
			if alerts := denialAlerts(w.in(t)); len(alerts) > 0 {
				t.Errorf("calls were denied:\n%s", w.in(t).run("kubectl bulkhead -A alerts -o wide"))
			}
		}) {
			return
		}
	}
	t.Run("unprepared", func(t *testing.T) { failWithoutPreparation(w.in(t)) })
}

// denialAlerts returns the IDs of the alerts about denials in the namespaces of this test.
func denialAlerts(w *workstation) []string {
	return strings.Fields(w.run("for n in ingress staging blog production; do kubectl bulkhead -n $n alerts --kind denied -o name; done | sort -u"))
}

func deployStore(w *workstation) {
	traefik, err := exec.LookPath("traefik")
	if err != nil {
		w.t.Fatal(err)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		w.t.Fatal(err)
	}
	args := []string{"localhost/traefik:1", `["/traefik"]`, traefik + "=/traefik"}
	loaders, _ := filepath.Glob("/lib*/ld-linux*") // a position-independent build needs one, even without libraries
	for _, path := range loaders {
		args = append(args, path+"="+path)
	}
	image, err := exec.Command(root+"/test/kube/image.sh", args...).Output()
	if err != nil {
		w.t.Fatal(err)
	}
	w.write("traefik.tar", string(image))
	if out, err := exec.Command(root+"/test/kube/cluster", "load", filepath.Join(w.dir, "traefik.tar")).CombinedOutput(); err != nil {
		w.t.Fatalf("%v: %s", err, out)
	}
	w.run(fmt.Sprintf("cp -r %q/deploy/release/testdata/* .", root))
	w.run("kubectl apply -f traefik.yaml; helm install store store -n staging --create-namespace --wait")
	w.run("kubectl -n ingress rollout status deployment/traefik --timeout=180s")
	w.visit("staging.example", "served by web")
	w.await("kubectl bulkhead -A graph", "→ staging/web TCP/8080", "→ staging/api TCP/8080", "→ staging/db TCP/8080", "→ default/kubernetes TCP/443")
}

// visit waits until the ingress controller serves a host through the node port of node1.
func (w *workstation) visit(host, want string) {
	w.t.Helper()
	const node = `$(kubectl get node node1 -o jsonpath='{.status.addresses[0].address}')`
	w.await("curl -sS -m 5 -H 'Host: "+host+"' http://"+node+":30080/", want)
}

// enforceStore takes both namespaces to enforcement in three commands, and closes them.
func enforceStore(w *workstation) {
	const protect = "kubectl bulkhead protect -A --accept traffic"
	w.exits(4, protect, "Is ingress/traefik a proxy", "workloads without a policy admit it too", "ingress/traefik TCP/8000 (called by")
	w.exits(4, protect+" --yes --answer proxy:ingress/traefik=all,published:ingress/traefik:TCP/8000=outside", "write 4 policies")
	w.run(protect+" --yes --close", "4 of 4 services are enforced", "close ingress, staging")
	w.visit("staging.example", "served by web")
}

// addApplication needs no command, because the controller is a proxy.
func addApplication(w *workstation) {
	w.run("kubectl create namespace blog")
	w.write("blog.yaml", fmt.Sprintf(tier, "blog", "site", "node3", "sleep 1200")+fmt.Sprintf(route, "blog", "site"))
	w.run("kubectl apply -f blog.yaml; kubectl -n blog rollout status deployment/site --timeout=180s")
	w.visit("site.blog.example", "served")
}

// addRoute follows the warning of kubectl.
func addRoute(w *workstation) {
	w.write("route.yaml", fmt.Sprintf(route, "staging", "api"))
	out := w.run("kubectl apply -f route.yaml", "would deny ingress/traefik → staging/api TCP/8080")
	w.run(w.printed(out, "run:"))
	w.visit("api.staging.example", "served by api")
}

// releaseWithHook adds a hook and a dependency in a trial, keeps their calls, and repeats the release after the trial.
func releaseWithHook(w *workstation) {
	trial := w.run("kubectl bulkhead protect -n staging --trial 30m migrate api --yes", "staging/migrate does not exist yet")
	w.run("helm upgrade -n staging " + secondRelease)
	out := w.await(w.printed(trial, "Next:"), "staging/migrate → staging/db TCP/8080", "staging/api → staging/cache TCP/8080")
	w.run(w.printed(out, "To allow the 2 calls that services made in a trial:"), "allowed")

	endTrial(w, trial)
	w.run("helm upgrade -n staging " + secondRelease)
	w.awaitTraffic("staging", "api", "cache", true)
}

// endTrial ends a trial early, with the command that its start has printed.
func endTrial(w *workstation, out string) {
	w.run(w.printed(out, "To revert this change:"))
	w.await("kubectl bulkhead status | grep -c '^trial' | sed 's/^/trials: /'", "trials: 0")
	awaitConfirmed(w)
}

// awaitConfirmed waits until every node has applied the policies that the queried one knows.
func awaitConfirmed(w *workstation) { w.await("kubectl bulkhead status --details", " 0 unconfirmed") }

// runRestore opens a Job's calls once, and keeps none.
func runRestore(w *workstation) {
	trial := w.run("kubectl bulkhead protect -n staging --trial 30m restore --yes")
	w.write("restore.yaml", fmt.Sprintf(restoreJob, fetch("staging", "db")))
	w.run("kubectl apply -f restore.yaml; kubectl -n staging wait --for=condition=Complete job/restore --timeout=120s")
	w.run("kubectl bulkhead status", "staging/restore may make new calls")
	endTrial(w, trial)
	w.await("kubectl bulkhead protect -n staging --yes", "staging/restore → staging/db TCP/8080")
	if policies := w.run("kubectl get bhp -A -o yaml"); strings.Contains(policies, "restore") {
		w.t.Error("a call of the trial was kept without a decision")
	}
}

// addEnvironment protects production from its first pod with the policies of staging.
func addEnvironment(w *workstation) {
	w.run("kubectl create namespace production; kubectl label namespace production bulkhead.dev/mode=enforce")
	w.run("kubectl get bhp -A -o yaml | kubectl bulkhead policy convert -f - --map staging=production | kubectl apply -f -")
	w.run("helm install -n production " + secondRelease)
	w.visit("production.example", "served by web")
	w.awaitTraffic("production", "api", "cache", true)
	w.exits(3, "kubectl bulkhead explain staging/api production/db TCP/8080", "deny")
}

// failWithoutPreparation makes a wrong call during the trial of another service. It is stopped, raises one alert, and
// the remedy that protect prints works the first time.
func failWithoutPreparation(w *workstation) {
	w.run("kubectl bulkhead protect -n staging --trial 30m api --yes")
	w.awaitTraffic("staging", "web", "db", false)
	out := w.await("kubectl bulkhead protect staging/web", "blocked  staging/web → staging/db TCP/8080")
	if alerts := denialAlerts(w); len(alerts) != 1 {
		w.t.Errorf("one wrong call raised the alerts %q", alerts)
	}
	w.run(w.printed(out, "run:") + " --yes")
	w.await("kubectl bulkhead explain staging/web staging/db TCP/8080 >/dev/null && echo allowed", "allowed")
	awaitConfirmed(w)
	w.run("kubectl -n staging exec deployment/web -- /bin/sh -c '"+fetch("staging", "db")+"'", "served by db")
}
