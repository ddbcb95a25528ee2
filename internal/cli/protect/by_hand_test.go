package protect_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// writeByHand adds a policy to a folder.
func (s *scene) writeByHand(dir, name, spec string) {
	s.check(os.WriteFile(filepath.Join(dir, name+".yaml"), []byte(nativePolicy(name, spec)), 0o600))
}

// previewsOf requires that each preview of a folder has a text or, after "!", lacks it.
func (s *scene) previewsOf(dir, want string) {
	s.t.Helper()
	text, unwanted := strings.CutPrefix(want, "!")
	for _, line := range []string{"policy diff", "policy simulate", "policy apply --dry-run"} {
		out, _ := s.execute("", append(strings.Fields(line), "-f", dir)) // simulate fails if observed calls break
		if strings.Contains(out, text) == unwanted || !strings.Contains(out, "would break") {
			s.t.Errorf("%s: want %q in:\n%s", line, want, out)
		}
	}
}

func TestAllowInFolderIsNotCutOffUnnoticed(t *testing.T) {
	const remedy = "allow shop/api shop/db TCP/7000"
	s, dir := newShop(t), t.TempDir()
	s.inFolder(dir, allowPlanned, "decision is recorded")
	s.writeByHand(dir, "all", defaultDeny)
	s.previewsOf(dir, "bulkhead "+remedy)

	s.inFolder(dir, remedy, finished)
	s.previewsOf(dir, "!bulkhead "+remedy)
	s.sync(dir)
	s.expect(true, plannedCall)
}

func TestAllowInFolderGetsGeneratedRules(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.inFolder(dir, allowPlanned)
	s.inFolder(dir, "protect -n shop --yes --accept traffic,start")
	s.previewsOf(dir, "!you have allowed")
	s.sync(dir)
	s.expect(true, apiCall, plannedCall)
	s.expect(false, strangerCall)
}

func TestPreviewsNameLiftedDenial(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.apply("enforce", nativePolicy("db", ingressOfDB))
	s.inFolder(dir, allowPlanned)
	s.previewsOf(dir, "!you have denied")
	s.command("deny shop/api shop/db 7000")
	s.previewsOf(dir, "allow "+plannedCall.String()+", which you have denied")
}

func TestPreviewsNameRuleForRefusedCall(t *testing.T) {
	const remedy = "deny shop/api shop/db TCP/7000"
	s, dir := newShop(t), t.TempDir()
	s.command(allowPlanned)
	s.saveActive(dir)
	s.command(refusePlanned)
	s.previewsOf(dir, "bulkhead "+remedy)

	// The rule has had no effect so far, and gets one with the isolation.
	s.sync(dir)
	s.previewsOf(dir, "!you have denied")
	s.writeByHand(dir, "all", defaultDeny)
	s.previewsOf(dir, "bulkhead "+remedy)

	s.inFolder(dir, remedy, "bulkhead policy delete", "db-allowed", finished)
	s.check(s.client.DeletePolicy(t.Context(), "Policy", "shop", "db-allowed"))
	s.sync(dir)
	s.expect(false, plannedCall)
}

// askedAndWarned requires that a command asks about a consequence on a terminal, and that a script gets only a warning.
func (s *scene) askedAndWarned(line, question, warning string) {
	s.t.Helper()
	if out, err := s.execute("n\n", strings.Fields(line)); err == nil || !strings.Contains(out+err.Error(), question) {
		s.t.Errorf("%s: got error %v, want the question %q in:\n%s", line, err, question, out)
	}
	if out, err := s.execute("", strings.Fields(line)); err != nil || !strings.Contains(out, warning) {
		s.t.Errorf("%s: got error %v, want success and %q in:\n%s", line, err, warning, out)
	}
}

func TestCuttingAllowedCallAsks(t *testing.T) {
	question := "deny " + plannedCall.String() + ", which you have allowed"
	const remedy = "bulkhead allow shop/api shop/db TCP/7000"

	t.Run("by a policy", func(t *testing.T) {
		s, dir := newShop(t), t.TempDir()
		s.apply("enforce", nativePolicy("db", ingressOfDB))
		s.command(allowPlanned)
		s.writeByHand(dir, "db", ingressOfDB)
		s.askedAndWarned("policy apply -f "+dir, question, remedy)
		s.expect(false, plannedCall)

		s.command(strings.TrimPrefix(remedy, "bulkhead "))
		s.expect(true, plannedCall)
	})

	t.Run("between isolated ends", func(t *testing.T) {
		s, dir := newShop(t), t.TempDir()
		s.protect("", "--yes")
		s.protect("", "--yes")
		s.saveActive(dir)
		s.command(allowPlanned)
		s.askedAndWarned("policy apply -f "+dir, question, remedy)
	})

	t.Run("to a name", func(t *testing.T) {
		s, dir := newShop(t), t.TempDir()
		s.protect("", "--yes")
		s.protect("", "--yes")
		s.saveActive(dir)
		s.command("allow shop/api pay.example 443")
		s.askedAndWarned("policy apply -f "+dir, "deny shop/api → pay.example TCP/443, which you have allowed", "bulkhead allow shop/api pay.example TCP/443")
	})

	t.Run("by a Deny rule", func(t *testing.T) {
		s, dir := newShop(t), t.TempDir()
		s.command(allowPlanned)
		s.writeByHand(dir, "ban", selectsDB+", isolate: false, priority: 1, ingress: [{action: Deny, ports: [{port: 7000}]}]")
		s.askedAndWarned("policy apply -f "+dir, question, "edit the rule shop/ban ingress[0]")
	})

	t.Run("by a mode", func(t *testing.T) {
		s, dir := newShop(t), t.TempDir()
		s.inFolder(dir, allowPlanned)
		s.writeByHand(dir, "db", ingressOfDB)
		s.askedAndWarned("policy apply --mode alert -f "+dir, question, remedy)
		s.askedAndWarned("mode shop/db enforce", question, remedy)
	})
}

func TestTakingBackAllowAsksNothing(t *testing.T) {
	for _, spec := range []string{ingressOfDB, defaultDeny} {
		for _, line := range []string{"undo", "deny shop/api shop/db 7000"} {
			s := newShop(t)
			s.apply("enforce", nativePolicy("db", spec))
			s.command(allowPlanned)
			if out, err := s.execute("n\n", strings.Fields(line)); err != nil || strings.Contains(out, "you have allowed") {
				t.Errorf("%s: got error %v, want neither a question nor a risk in:\n%s", line, err, out)
			}
			s.expect(false, plannedCall)
		}
	}
}

func TestKeepingRefusedCallOpenAsks(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.command(allowPlanned)
	s.command(refusePlanned)
	s.writeByHand(dir, "db", selectsDB+", ingress: [{}]")
	s.askedAndWarned("policy apply -f "+dir, "although you have denied it", "bulkhead deny shop/api shop/db TCP/7000")
}

func TestStepNamesRuleForRefusedCall(t *testing.T) {
	const remedy = "deny shop/api shop/db TCP/7000"
	s := newShop(t)
	s.command(allowPlanned)
	s.command(refusePlanned)
	s.apply("", nativePolicy("copy", selectsDB+", isolate: false, ingress: [{ports: [{port: 7000}]}]"))

	s.protect("", "--yes shop/db", "keeps: "+plannedCall.String()+", which you have denied")
	s.command(remedy)
	s.expect(false, plannedCall)
}

// An earlier step normally writes the rule, so this one is judged on its own.
func TestEnforcingWaitsForAllowedCall(t *testing.T) {
	const remedy = "allow shop/api shop/db TCP/7000"
	s := newShop(t)
	s.inFolder(t.TempDir(), allowPlanned)
	s.apply("alert", nativePolicy("db", ingressOfDB))

	judge := func() rollout.Plan {
		p, err := s.client.Preview(t.Context(), api.ApplyRequest{Mode: "enforce", Services: []string{"shop/db"}})
		s.check(err)
		r := rollout.NewRun(rollout.Options{Selects: func(string) bool { return true }}, advisor{s.client})
		r.Facts, r.Report = &rollout.Facts{}, rollout.NewReport()
		return r.Admit(t.Context(), &rollout.Step{Action: rollout.Enforce, Services: []string{"shop/db"}}, p)
	}
	if held := judge(); len(held.Waits) != 1 || !slices.Contains(held.Commands, "bulkhead "+remedy) {
		t.Fatalf("got %+v, want one wait with the remedy %q", held, remedy)
	}
	s.command(remedy)
	if held := judge(); len(held.Waits) > 0 {
		t.Errorf("got %+v after the remedy, want no wait", held.Waits)
	}
}

func TestClosingWaitsForRefusedCall(t *testing.T) {
	const remedy = "deny shop/api shop/db TCP/7000"
	s := newShop(t)
	s.command(allowPlanned)
	s.command(refusePlanned)
	s.apply("enforce", nativePolicy("api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Ingress, Egress], egress: [{to: [{"+selectsDB+"}]}]"))
	s.apply("enforce", nativePolicy("db", selectsDB+", policyTypes: [Egress]"))
	s.apply("", nativePolicy("copy", selectsDB+", isolate: false, ingress: [{ports: [{port: 7000}]}, "+fromClients+"]"))

	s.protect("", "--yes --close", "although you have denied it", "bulkhead "+remedy, "!Done.")
	s.command(remedy)
	s.protect("", "--yes --close", "Done.")
	s.expect(true, apiCall)
	s.expect(false, plannedCall)
}

func TestPromotionWaitsForLaterRefusal(t *testing.T) {
	const remedy = "deny shop/api shop/db TCP/7000"
	for _, modeOfServer := range []string{"enforce", "alert"} {
		t.Run(modeOfServer, func(t *testing.T) {
			s := newShop(t)
			s.apply("enforce", nativePolicy("all", defaultDeny+", ingress: [{}], egress: [{ports: [{port: 5432}]}]"))
			s.dial(plannedCall)
			s.decideEdge("accept", plannedCall)
			s.apply("", strings.Replace(nativePolicy("api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Ingress, Egress], "+
				"egress: [{to: [{"+selectsDB+"}], ports: [{port: 5432}, {port: 7000}]}]"), "spec: {", "spec: {mode: shadow, ", 1))
			s.refuseByAPI(plannedCall)
			if modeOfServer == "alert" {
				s.apply("", nativePolicy("ban", selectsDB+", isolate: false, priority: 1, ingress: [{action: Deny, ports: [{port: 7000}]}]"))
				s.command("mode shop/db alert --yes")
			}

			s.protect("", "--yes shop/api", "which you have denied", "bulkhead "+remedy)
			s.command(remedy)
			s.protect("", "--yes shop/api", "enforce the policies of shop/api", "Done.")
			if d := s.decide(plannedCall); d.Egress.Verdict == policy.Allow {
				t.Errorf("got %+v, want the client to deny the call", d.Egress)
			}
		})
	}
}

func TestUndoOfShadowsNamesTheirPromotion(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", sameNamespace)
	s.protect("", narrowShared, "undo 2")
	const warning = "change 3 has promoted shadows of change 2"
	if out, err := s.execute("", strings.Fields("undo 2 --dry-run")); err != nil || strings.Contains(out, "promoted") {
		t.Errorf("before the promotion: got error %v and:\n%s", err, out)
	}

	s.protect("", "--yes", narrowed, "undo 3")
	if out, err := s.execute("", strings.Fields("undo 2")); err != nil || strings.Count(out, warning) != 1 || !strings.Contains(out, "bulkhead undo 3") {
		t.Errorf("got error %v, want %q once, and its undo, in:\n%s", err, warning, out)
	}
}
