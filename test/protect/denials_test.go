package protect

import (
	"fmt"
	"strings"
	"testing"
)

// enforce takes services to enforcement.
func (s *shop) enforce(scope string) {
	s.t.Helper()
	s.run(4, "bulkhead protect "+scope+" --accept traffic --yes")
	s.run(0, "bulkhead protect "+scope+" --accept traffic --yes")
}

func pod(name string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s-1, namespace: shop, labels: {app: %[1]s}}, "+
		"spec: {containers: [{name: c, ports: [{containerPort: 80}]}]}}\n", name)
}

// TestOnlyAcceptedIsAdded verifies that neither a call that passed under the switch nor a rule that the user has removed
// comes back with the accepted connections.
func TestOnlyAcceptedIsAdded(t *testing.T) {
	s := newShop(t, "learn")
	s.expect("web api 81 allow")
	s.await("bulkhead graph", "→ shop/api TCP/81")
	s.enforce("-n shop")
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, spec: {podSelector: {matchLabels: {app: web}},
		policyTypes: [Ingress, Egress], egress: [{to: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 80}]}]}}' | bulkhead policy apply --yes -f -`)

	s.run(0, "bulkhead mode --all learn")
	s.expect("web db 80 allow", "web db 81 allow")
	s.await("bulkhead review", "shop/db TCP/80", "shop/db TCP/81", "the emergency switch let it pass")
	s.run(0, "bulkhead mode --lift --yes", "2 calls that passed under the switch need a decision")
	out := s.run(0, protectShop+" --yes", "passed  shop/web → shop/db TCP/80", "run: bulkhead allow shop/web shop/db TCP/81",
		"2 calls need your decision")
	if strings.Contains(out, " && bulkhead allow") {
		t.Errorf("got one line that allows the calls which passed under the switch, want a decision for each:\n%s", out)
	}

	s.run(0, "bulkhead review accept shop/web shop/db TCP/81", "bulkhead allow shop/web shop/db TCP/81")
	s.run(0, protectShop+" --yes", "shop/web  shop/db TCP/81", "1 call needs your decision")
	s.expect("web db 81 allow", "web api 80 allow", "web db 80 deny", "web api 81 deny")
}

// TestDenials runs the commands that are printed for the denials of enforced services, during a scan.
func TestDenials(t *testing.T) {
	s := newShop(t, "learn")
	s.enforce("-n shop")
	scan := []string{"web api 81 deny"}
	for port := 1000; port < 1020; port++ {
		scan = append(scan, fmt.Sprint("db web ", port, " deny"))
	}
	s.expect(scan...)
	s.await("bulkhead alerts", "shop/api")
	s.await(protectShop, "20 further denials went to closed ports")
	out := s.run(0, protectShop+" --yes", "blocked  shop/web → shop/api TCP/81", "run: bulkhead allow shop/web shop/api TCP/81", "1 call needs your decision")
	s.expect("web api 81 deny")
	s.run(0, s.printed(out, "run:"))
	s.expect("web api 81 allow", "web db 80 deny")

	s.await("bulkhead protect shop/db", "blocked  shop/web → shop/db TCP/80")
	s.run(0, s.printed(s.run(0, "bulkhead protect shop/db"), "or:"))
	if out := s.run(0, protectShop); strings.Contains(out, "blocked  ") {
		t.Error("a settled denial is still listed")
	}

	s.expect("api web 80 deny")
	s.await(protectShop, "blocked  shop/api → shop/web TCP/80")
	s.answer("a", "y", "n")
	s.expect("api web 80 allow", "web db 80 deny")
}

// TestRemedies runs the commands of blockers, and verifies that each blocker is gone afterwards.
func TestRemedies(t *testing.T) {
	s := newShop(t, "learn", pod("site"), pod("job"), pod("idle"))
	s.enforce("shop/web shop/api shop/db")

	// The enforced caller of a new service denies its only traffic.
	s.expect("web site 80 deny", "job db 80 deny")
	s.await("bulkhead alerts", "shop/site", "shop/job")
	out := s.run(4, "bulkhead protect shop/site --accept traffic --yes", "waiting  shop/site: shop/web → shop/site TCP/80 is denied")
	s.run(0, s.printed(out, "run:"))
	s.expect("web site 80 allow")
	s.enforce("shop/site")

	// The same for a new client, whose connection is accepted in review.
	out = s.run(4, "bulkhead protect shop/job", "shop/job → shop/db TCP/80 is denied")
	if strings.Contains(out, "wait for more traffic") {
		t.Error("the advice is to wait for traffic that is denied")
	}
	s.run(0, "bulkhead review accept shop/job shop/db TCP/80")
	s.run(0, s.printed(s.run(4, "bulkhead protect shop/job", "shop/db still lacks the rule"), "run:"))
	s.expect("job db 80 allow")

	// The name of its policy is taken, and then a policy of the user would break its connection.
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: job, namespace: shop},
		spec: {podSelector: {matchLabels: {app: former}}, policyTypes: [Egress]}}' | bulkhead policy apply --yes -f -`)
	const job = "bulkhead protect shop/job --accept traffic --yes"
	s.run(4, job, "Done.")
	s.run(0, "bulkhead policy delete --yes shop/job-generated")
	s.run(0, "bulkhead mode shop/job learn")
	s.expect("job idle 80 allow")
	s.await("bulkhead graph", "→ shop/idle TCP/80")
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: job, namespace: shop}, spec: {podSelector: {matchLabels: {app: job}},
		policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: db}}}]}]}}' | bulkhead policy apply --yes -f - && bulkhead mode shop/job alert`)
	s.run(0, s.printed(s.run(4, job, "the change would break shop/job → shop/idle TCP/80"), "run:"))
	s.run(0, job)
	s.expect("job idle 80 allow", "job db 80 allow", "job web 80 deny")

	// A service without traffic is named on its own, although only a namespace can be closed.
	out = s.run(4, "bulkhead protect other/tool --accept traffic", "it has no calls")
	s.run(0, s.printed(out, "run:")+" --yes", "1 of 1")
}

// TestTrialCallsNeedDecision verifies that the accepted calls of a trial get rules at both ends while it still runs, also
// for a service without a policy of its own, and that the other calls end with it.
func TestTrialCallsNeedDecision(t *testing.T) {
	s := newShop(t, "enforce", pod("job"))
	s.enforce("shop/web shop/api shop/db")
	s.run(0, protectShop+" --close --yes")
	s.run(0, "bulkhead protect shop/job --trial 1h --yes")
	s.expect("job db 80 allow", "job api 80 allow")
	s.await("bulkhead review", "shop/db TCP/80", "shop/api TCP/80", "only a rule that expires allowed it")
	s.await(protectShop+" --yes", "To allow the 2 calls that services made in a trial: bulkhead allow shop/job ", " && bulkhead allow shop/job ")
	s.run(0, "bulkhead review accept shop/job shop/db TCP/80")
	s.await(protectShop+" --yes", "shop/job  shop/db TCP/80")
	s.run(0, "bulkhead policy delete --yes $(bulkhead policy get -o name | grep trial)")
	s.expect("job db 80 allow", "job api 80 deny")
}
