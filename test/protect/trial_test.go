package protect

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// migration is a pod without labels, as many hooks are.
const migration = "---\n{apiVersion: v1, kind: Pod, metadata: {name: migrate-1, namespace: shop, " +
	"ownerReferences: [{apiVersion: batch/v1, kind: Job, name: migrate, uid: u, controller: true}]}, spec: {containers: [{name: c}]}}\n"

// newClosedShop returns an enforced and closed shop in which the migration has never made a call and is not running.
func newClosedShop(t *testing.T) *shop {
	s := newShop(t, "enforce", migration)
	if err := s.Detach(t.Context(), "shop/migrate-1"); err != nil {
		t.Fatal(err)
	}
	s.run(4, protectShop+",start --yes")
	s.run(0, protectShop+",start --yes --close", "close shop")
	return s
}

func TestTrial(t *testing.T) {
	s := newClosedShop(t)
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: no-81}, spec: {namespaceSelector: {}, priority: 10000,
		podSelector: {matchLabels: {app: db}}, ingress: [{action: Deny, ports: [{port: 81}]}]}}' | bulkhead policy apply --yes -f -`)

	out := s.run(4, "bulkhead protect -n shop --trial 1h migrate web", "let shop/migrate, shop/web make new calls until", "Deny rules")
	s.expect("web db 80 deny")
	s.run(0, s.printed(out, next), "Done.")
	s.run(0, "bulkhead status", "trial      shop/migrate may make new calls until")
	s.run(0, "bulkhead mode other/tool -o json", `"status": "open"`)
	if err := s.Attach(t.Context(), "shop/migrate-1"); err != nil {
		t.Fatal(err)
	}
	s.expect("migrate db 80 allow", "web db 80 allow", "web api 81 allow", "migrate db 81 deny", "api web 80 deny", "db api 80 deny")
	s.await("bulkhead explain shop/db shop/migrate TCP/80 >/dev/null; echo exit code $?", "exit code 0")

	// Nothing is kept without a decision, and an accepted call is written while the trial still runs.
	s.await("bulkhead protect -n shop", "passed  shop/migrate → shop/db TCP/80", "shop/web → shop/api TCP/81", "the trial of shop/web runs until")
	s.await("bulkhead exposure -n shop", "until its trial ends, shop/migrate, shop/web may call any service")
	if out := s.run(0, protectShop+" --yes"); strings.Contains(out, "Plan: ") {
		t.Error("--yes took a step for the calls of a trial")
	}
	s.run(0, "bulkhead review accept shop/migrate shop/db TCP/80 && bulkhead review accept shop/web shop/api TCP/81")
	s.run(0, protectShop+" --yes", "add the allowed calls")

	// A shorter trial replaces the first. It ends although the daemon restarts.
	s.run(0, "bulkhead protect -n shop --trial 2s migrate web --yes")
	if err := s.StopDaemon(s.Nodes[0].Name); err != nil {
		t.Fatal(err)
	}
	if err := s.StartDaemon(t.Context(), s.Nodes[0].Name); err != nil {
		t.Fatal(err)
	}
	s.await("bulkhead explain shop/web shop/db TCP/80 >/dev/null; echo exit code $?", "exit code 3")
	wait.Until(t, "the end of the trial", func() (any, bool) {
		out, code := s.try("bulkhead status")
		return out, code == 0 && !strings.Contains(out, "trial")
	})
	s.run(0, protectShop+" --yes", "delete the expired policies")
	s.expect("migrate db 80 allow", "web api 81 allow", "web db 80 deny", "migrate api 80 deny")
	if out := s.run(0, "bulkhead policy get -o name; bulkhead alerts -o json"); strings.Contains(out, "trial-") {
		t.Error("the trial left a policy or raised an alert")
	}
}

func TestTrialUsage(t *testing.T) {
	s := newShop(t, "learn")
	s.run(2, "bulkhead protect -n shop --trial 1h", "needs the services")
	s.run(2, "bulkhead protect --trial 200h shop/web", "want 1s to 168h")
	out := s.run(0, "bulkhead protect --trial 1h shop/webb --yes", "shop/webb does not exist yet", "did you mean shop/web?")
	s.run(0, s.printed(out, "To revert this change:"))
	s.run(0, `test -z "$(bulkhead policy get -o name)"`)
}

// TestAllNamespaces enforces and closes two namespaces in two runs, and leaves out kube-system.
func TestAllNamespaces(t *testing.T) {
	s := newShop(t, "learn", "---\n{apiVersion: v1, kind: Pod, metadata: {name: dns-1, namespace: kube-system, labels: {app: dns}}}\n")
	const protect = "bulkhead protect -A --accept traffic --yes"
	s.run(4, protect+" --details", "write 3 policies", "kube-system is left out")
	out := s.run(4, protect+" --details", "3 of 4 services are enforced", "future services of other, shop are open")
	s.run(0, s.printed(out, "to restrict them:")+" --yes", "close other, shop", "4 of 4")
	s.expect("web api 80 allow", "web db 80 deny")
	s.run(0, "bulkhead mode kube-system/dns", "learn")
}
