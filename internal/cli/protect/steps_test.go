package protect_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

const (
	fromAPI = "ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]"
	notYet  = "!" + finished
)

// report runs the command for namespace shop, and returns its JSON output.
func (s *scene) report(args string) (report rollout.Report, err error) {
	s.t.Helper()
	out, err := s.run("", strings.Fields("-n shop -o json "+args)...)
	if json.Unmarshal([]byte(out), &report) != nil {
		s.t.Fatalf("protect %s: got %v and the output %q, want a report", args, err, out)
	}
	return report, err
}

func TestGeneratedRuleOpensNoDeniedCall(t *testing.T) {
	onlyAPI := networkPolicy("only-api", "podSelector: {}, "+fromAPI)
	for name, tt := range map[string]struct{ before, between string }{
		"denied before the shadow": {onlyAPI, onlyAPI},
		"denied during the shadow": {networkPolicy("only-api", "podSelector: {}, ingress: [{}]"), onlyAPI},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, shortcut, firstVisitor)
			s.apply("enforce", tt.before)
			out := s.protect("", "--yes --answer "+published+"=addresses", "only raise alerts")
			s.apply("", tt.between)
			out += s.protect("", "--yes", "enforce the policies", "!from shop/web")
			if want := "shop/web → shop/db TCP/5432 gets no rule"; !strings.Contains(out, want) {
				t.Errorf("want %q in:\n%s", want, out)
			}
			s.expect(true, apiCall)
			s.expect(false, shortcut, firstVisitor)
		})
	}
}

func TestGeneratedRuleOpensNoDeniedLookup(t *testing.T) {
	const list = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: list, namespace: shop}, " +
		"spec: {isolate: false, podSelector: {matchLabels: {app: api}}, lookups: {names: [%s]}}}"
	for listed, wantsRule := range map[string]bool{"pay.example": true, "other.example": false} {
		s := newShop(t)
		s.dialByName("pay.example")
		s.apply("enforce", fmt.Sprintf(list, listed))
		out := s.protect("", "--yes") + s.protect("", "--yes")

		rules := s.Desired.Snapshot().Policies.Set.Lookups(s.Index.View().Workload("shop/api"))
		if allowed, reason := rules.Decide("pay.example"); allowed != wantsRule {
			t.Errorf("with %s in the list, the lookup is allowed: %t (%s)", listed, allowed, reason)
		}
		if strings.Contains(out, "shop/api → pay.example TCP/443 gets no rule") == wantsRule {
			t.Errorf("with %s in the list, got:\n%s", listed, out)
		}
	}
}

func TestPlanOmitsDeniedCallsBetweenMembers(t *testing.T) {
	s := newScene(t, "shop/api")
	s.start("shop/db", func(w *identity.Workload) {
		w.Labels[appsv1.StatefulSetPodNameLabel] = w.Name
		w.Ports = []identity.ContainerPort{{Protocol: identity.TCP, Port: 5432}, {Protocol: identity.TCP, Port: 9187}}
	})
	s.dial(apiCall)
	s.apply("enforce", networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: ["+
		"{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}, {ports: [{port: 9187}]}]"))
	s.protect("narrow\ny\ny\n", "", "itself TCP/9187*", "!TCP/5432*", "!gets no rule")
}

func TestStepPrintsItsGains(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.apply("enforce", networkPolicy("only-api", "podSelector: {}, "+fromAPI))
	s.protect("", "--yes --answer "+published+"=outside", "only raise alerts", "!Would allow")
	s.protect("", "", "Would allow: calls to shop/db from ", " on TCP/5432", "!Would no longer allow")

	report, _ := s.report("--yes")
	gains := func(c api.PermissionChange) bool { return c.Service == "shop/db" && c.Gains == "TCP/5432" }
	if !slices.ContainsFunc(report.Steps[0].Effect.Changes, gains) {
		t.Errorf("got the effect %+v, want the gain of the answer", report.Steps[0].Effect)
	}
	s.expect(true, nextVisitor)
}

func TestAnswerWaitsForShadows(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", networkPolicy("same-namespace", "podSelector: {}, ingress: [{from: [{podSelector: {}}]}]")+chartPolicy)
	s.protect("", narrowDB, "try narrower policies")
	s.protect("", narrowShared, narrowed, "waits while narrower policies are being tried", sharedQuestion+"=narrow", notYet)
	s.protect("", narrowShared, "try narrower policies")
	s.protect("", narrowShared, narrowed, finished)
	s.protect("", narrowShared, "no such policy has a wide rule", finished)
}

func TestIndependentShadows(t *testing.T) {
	s := newShop(t, webCall)
	s.apply("enforce", chartPolicy+networkPolicy("api", "podSelector: {matchLabels: {app: api}}, ingress: [{}]"))
	s.protect("", "--yes")
	s.protect("", narrowDB, "try narrower policies")
	s.dial(strangerCall) // it needs a decision, which holds back only db

	s.protect("", "--yes --answer wide:shop/api=narrow", "try narrower policies", "shop/api", "Done.")
	s.protect("", "--yes", "narrow the policies of shop/api.\n", "bulkhead allow staging/api shop/db", notYet)
	s.expect(false, call{"shop/web", "shop/api", 81})
	s.expect(true, strangerCall, webCall)
}

func TestAnswerWithoutEffect(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.protect("", "--yes --answer "+published+"=addresses")
	s.protect("", "--yes", finished)
	s.protect("", "--yes --answer published:shop/typo:TCP/5432=nobody", "warning: the answer to published:shop/typo", "!--answer", finished)
	s.protect("", "--yes --prune --answer "+published+"=nobody", "has no effect with --prune", finished)

	s.apply("", nativePolicy("no-visitors", selectsDB+", ingress: [{action: Deny, from: [{network: world}]}]"))
	s.protect("", "--yes --answer "+published+"=outside", "no-visitors", "denies it", "!Done.", notYet)

	s.apply("", nativePolicy("no-visitors", "podSelector: {}, ingress: [{}]"))
	s.protect("", "--yes --answer "+published+"=nobody", "affects no call", "waits until Policy shop/no-visitors is narrowed", "!Done.", notYet)
}

func TestLabelOfAnyNamespaceIsWide(t *testing.T) {
	s := newScene(t, "shop/db", "edge/gateway")
	gateway := call{"edge/gateway", "shop/db", 80}
	s.dial(gateway)
	s.apply("enforce", networkPolicy("chart", selectsDB+", policyTypes: [Ingress, Egress], "+
		"ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: gateway}}}], ports: [{port: 80}]}]"))
	s.protect("", "--yes", "pods with app=gateway of any namespace")
	s.protect("", narrowDB, "try narrower policies")
	s.protect("", "--yes", narrowed, noExcess, finished)

	s.start("tenant/gateway")
	s.expect(true, gateway)
	s.expect(false, call{"tenant/gateway", "shop/db", 80})
}

func TestStepsOfOneRunEditOnePolicy(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", sameNamespace+nativePolicy("db", selectsDB+", ingress: [{ports: [{port: 22}]}]"))
	s.protect("", narrowShared+",wide:shop/db=keep", "save your answers", "try narrower policies", "!was changed")
	s.protect("", "--yes", narrowed)
}

func TestStoppedRunReportsItsSteps(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.start("shop/web")
	s.dial(call{"shop/web", "198.51.100.7", 443})

	// The first step tries web, and the second enforces the others.
	s.afterApply = func() { s.setSwitch() }
	report, err := s.report("--yes")
	if err == nil || report.Error != err.Error() || len(report.Steps) != 2 {
		t.Fatalf("got %v and %+v, want two steps and the error", err, report)
	}
	if first, second := report.Steps[0], report.Steps[1]; first.State != rollout.Applied || first.Undo == "" || second.State != rollout.Planned {
		t.Errorf("got %+v and %+v, want only the first applied, with its undo", first, second)
	}
}

func (s *scene) setSwitch() {
	if _, err := s.Query.SetMode(s.t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		s.t.Error(err)
	}
}

func TestEmergencySwitchStopsTheRollout(t *testing.T) {
	s := newShop(t)
	s.atPrompt = s.setSwitch
	s.protect("y\n", "", "the emergency switch is on", "!Done.")

	s.accept = ""
	s.protect("", "--yes --close", "the emergency switch is on", "!Plan: ")

	// These only edit policies.
	s.protect("", "--yes --prune", "no policy is enforced until you run", "bulkhead mode --lift", finished)
	s.protect("", "--yes --trial 5m shop/api", "no policy is enforced until you run", "bulkhead mode --lift", "Done.", finished)
}

func TestTrialCallsAreListedFirstAndInFull(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes", finished)
	for i := range 14 {
		s.dial(call{"shop/api", fmt.Sprint("203.0.113.", 1+i%7), 443})
	}
	s.accept = ""
	s.protect("", "--yes --trial 10m shop/api", "may call any service", "!is new", "Done.")
	for i := range uint16(6) {
		s.clock.Add(60)
		s.dial(call{"shop/api", "shop/db", 100 + 100*i})
	}

	out := s.protect("", "", "To allow the 6 calls that services made in a trial")
	if strings.Count(out, "\npassed  ") != 6 || strings.LastIndex(out, "\npassed  ") > strings.Index(out, "\ndenied   shop/api: 7 calls") {
		t.Errorf("want six calls that passed before the first denial:\n%s", out)
	}
}
