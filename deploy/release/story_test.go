//go:build e2e && threenodes

package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// pair is a call between two tiers. The ledger is in another team's namespace.
type pair struct{ client, server string }

var (
	usual      = pair{"api", "db"}
	dependency = pair{"api", "ledger"} // of the next release
	tried      = pair{"web", "db"}
	stranger   = pair{"web", "ledger"}
	backward   = pair{"db", "web"}
)

const (
	ledgerPolicy = `---
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: ledger, namespace: %s, annotations: {bulkhead.dev/workload-mode: enforce}}
spec: {podSelector: {matchLabels: {app: ledger}}, policyTypes: [Ingress, Egress]}
`
	ledgerClass = `apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: ledger, annotations: {bulkhead.dev/route-client: %s/ledger}}
spec: {controller: example.com/ledger}
`
	nextRelease = `apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec: {containers: [{name: a, image: "localhost/pause:1", env: [{name: LEDGER_URL, value: "http://ledger.%s:8080"}]}]}
`
)

// story is the life of an application: protection, a release with a new dependency, a trial, and a removal.
type story struct {
	admin, user      *workstation
	namespace, other string

	flags  string // of the commands that change policies
	commit func() // makes their change active
}

// threeWays tells the story as an administrator, through Git, and as a team.
func threeWays(admin *workstation) {
	admin.t.Run("live", func(t *testing.T) {
		s := newStory(admin.in(t), "live")
		s.protect()
		s.prepareRelease()
		s.user.run("kubectl apply -f policies")
		s.finish(s.undoTrial)
	})
	admin.t.Run("git", func(t *testing.T) { throughGit(newStory(admin.in(t), "git")) })
	admin.t.Run("edit", func(t *testing.T) { withRoleEdit(newStory(admin.in(t), "edit")) })
}

func newStory(admin *workstation, namespace string) *story {
	s := &story{admin: admin, namespace: namespace, other: namespace + "-pay", commit: func() {}}
	s.user = &workstation{t: admin.t, dir: admin.t.TempDir(), bin: admin.bin}
	s.user.write("kubeconfig", admin.read("kubeconfig"))

	admin.write("ledger.yaml", fmt.Sprintf(tier, s.other, "ledger", "node1", "sleep 1200")+fmt.Sprintf(ledgerPolicy, s.other))
	admin.run("kubectl create namespace " + s.other + "; kubectl apply -f ledger.yaml")
	admin.t.Cleanup(func() { kubectl("", "delete", "namespace", s.other, "--wait=false") })
	admin.deployApplication(namespace)
	admin.run("kubectl -n " + s.other + " wait --for=condition=Available deployment --all --timeout=180s")
	return s
}

func (s *story) bulkhead(args string) string {
	return "kubectl bulkhead -n " + s.namespace + " " + args
}

func (s *story) namespaceOf(tier string) string {
	if tier == "ledger" {
		return s.other
	}
	return s.namespace
}

func (s *story) args(p pair) string {
	return fmt.Sprintf("%s/%s %s/%s TCP/8080", s.namespace, p.client, s.namespaceOf(p.server), p.server)
}

func (s *story) awaitCall(p pair, passes bool) {
	s.admin.t.Helper()
	s.admin.await(fmt.Sprintf("kubectl -n %s exec deployment/%s -- /bin/sh -c '%s && echo true || echo false'",
		s.namespace, p.client, fetch(s.namespaceOf(p.server), p.server)), fmt.Sprint(passes))
}

// allowListed runs the command that a user's protect prints for a call.
func (s *story) allowListed(user *workstation, protect string, p pair) {
	user.t.Helper()
	allow := regexp.MustCompile(fmt.Sprintf(`run: (kubectl .*allow .*%s/%s %s/%s .*)`, s.namespace, p.client, s.namespaceOf(p.server), p.server))
	user.run(allow.FindStringSubmatch(user.awaitMatch(protect, allow.String(), allow.MatchString))[1] + s.flags)
}

func (s *story) protect() {
	s.user.await(s.bulkhead("graph"), "/api TCP/8080", "/db TCP/8080")
	for _, step := range []struct{ flags, title string }{
		{"", "write 3 policies in mode alert"},
		{"", fmt.Sprintf("enforce the policies of %s/api, %[1]s/db, %[1]s/web", s.namespace)},
		{" --close", "Plan: close " + s.namespace},
	} {
		protect := s.bulkhead("protect --accept traffic" + step.flags + s.flags)
		s.user.await(protect, step.title)
		s.user.await(protect+" --yes", step.title)
		s.commit()
	}
	s.awaitCall(backward, false)
	s.awaitCall(usual, true)
}

func (s *story) prepareRelease() {
	s.user.write("release.yaml", fmt.Sprintf(nextRelease, s.other))
	s.user.exits(1, s.bulkhead("policy simulate -f release.yaml --out policies"), "wrote")
}

// finish checks the release, keeps a call of a trial, and removes it again.
func (s *story) finish(endTrial func(started string)) {
	s.awaitCall(dependency, true)
	s.awaitCall(stranger, false)

	started := s.user.await(s.bulkhead("protect --trial 1h web --yes"+s.flags), "make new calls")
	s.commit()
	s.awaitCall(tried, true)
	s.allowListed(s.user, s.bulkhead("protect"), tried)
	s.commit()
	endTrial(started)
	s.admin.awaitMatch(s.bulkhead("protect"), "no trial", func(out string) bool { return !strings.Contains(out, "runs until") })
	s.awaitCall(stranger, false)
	s.awaitCall(tried, true)

	s.user.run(s.bulkhead("deny " + s.args(tried) + s.flags))
	s.commit()
	s.awaitCall(tried, false)
	s.awaitCall(usual, true)
}

func (s *story) undoTrial(started string) {
	s.user.run(s.user.printed(started, "To revert this change:") + " --yes")
}

func throughGit(s *story) {
	s.admin.run("kubectl label namespace " + s.namespace + " pod-security.kubernetes.io/warn=baseline")
	s.admin.run("kubectl label namespace " + s.namespace + " kustomize.toolkit.fluxcd.io/name=apps")
	s.admin.await("kubectl bulkhead protect -A --accept traffic", "is managed by Flux", "protect -n "+s.namespace+" --out policies")
	s.admin.run("kubectl label namespace " + s.namespace + " kustomize.toolkit.fluxcd.io/name-")

	r := newRepository(s)
	s.flags = " --out policies"
	s.commit = r.commit
	s.protect()
	s.prepareRelease()
	r.commit()
	s.finish(func(string) {
		s.user.run("rm policies/*trial*.yaml")
		r.commit()
	})

	// The controller corrects a live edit of a policy, but not the mode that ends an outage.
	s.admin.run("kubectl -n " + s.namespace + " annotate bhp db web default-deny --overwrite bulkhead.dev/workload-mode=alert")
	s.awaitCall(backward, true)
	r.sync()
	s.awaitCall(backward, false)
	s.admin.run(s.bulkhead("mode alert"))
	r.sync()
	s.awaitCall(backward, true)
	s.admin.run(s.bulkhead("mode default --yes"))
	s.awaitCall(backward, false)

	r.revertAll()
}

func withRoleEdit(s *story) {
	for _, namespace := range []string{s.namespace, s.other} {
		s.admin.run(fmt.Sprintf("kubectl -n %s create rolebinding team --clusterrole edit --user %[1]s", namespace))
	}
	s.user = s.admin.as(s.admin.t, s.namespace, s.namespace)
	owner := s.admin.as(s.admin.t, s.other, s.other)
	s.protect()

	// The other namespace stays closed until its owner agrees.
	s.user.run(s.bulkhead("allow "+s.args(dependency)), "its owner runs")
	s.awaitCall(dependency, false)
	s.user.await(s.bulkhead("explain "+s.args(dependency)), "ask the owners of namespace "+s.other)
	s.allowListed(owner, "kubectl bulkhead protect -n "+s.other, dependency)
	s.finish(s.undoTrial)

	s.admin.write("class.yaml", fmt.Sprintf(ledgerClass, s.other))
	s.admin.run("kubectl apply -f class.yaml")
	defer kubectl("", "delete", "ingressclass", "ledger")
	s.user.run("kubectl create ingress site --class ledger --default-backend web:8080")
	s.user.await(s.bulkhead("protect --routes --yes"), "Done.", "until the owner of namespace "+s.other+" runs")

	s.user.run(s.bulkhead("mode"), "enforce", "changes by administrators")
	s.user.run("! " + s.bulkhead("mode alert"))
	s.user.exits(4, s.bulkhead("protect --prune"), "it is unknown whether namespace "+s.other+" exists")
}
