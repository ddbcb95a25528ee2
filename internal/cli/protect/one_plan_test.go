package protect_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// wideDB admits the whole namespace to shop/db.
var wideDB = networkPolicy("db", selectsDB+", ingress: [{from: [{podSelector: {}}]}]")

// inheritAlert makes alert the mode of all services that have none of their own.
func (s *scene) inheritAlert() { s.command("mode --all alert --yes") }

// TestTerminalTakesTheStepsOfAScript compares the policies and modes after each run.
func TestTerminalTakesTheStepsOfAScript(t *testing.T) {
	type turn struct{ typed, flags string }
	for name, tt := range map[string]struct {
		prepare func(*scene)
		turns   []turn
	}{
		"a new service beside briefly tried ones": {
			func(s *scene) {
				s.protect("", "--yes")
				s.start("shop/web")
				s.dial(call{"shop/web", "198.51.100.7", 443})
			},
			[]turn{{}, {}},
		},
		"a job beside a service that was not seen to start": {
			func(s *scene) {
				s.accept = "traffic"
				s.start("shop/report", func(w *identity.Workload) { w.Labels["job-name"] = "report-29981875" })
				s.start("shop/old", func(w *identity.Workload) { w.Adopted = true })
				s.dial(call{"shop/report", "shop/old", 8080})
			},
			[]turn{{}, {}},
		},
		"a wide policy in mode learn": {func(s *scene) { s.apply("", wideDB) }, []turn{{"narrow", "wide:shop/db=narrow"}, {}}},
		"a wide policy in mode alert": {func(s *scene) { s.apply("alert", wideDB) }, []turn{{"narrow", "wide:shop/db=narrow"}, {}}},
		"a kept policy":               {func(s *scene) { s.apply("", wideDB) }, []turn{{"keep", "wide:shop/db=keep"}, {}}},
		"a shared policy beside first policies": {
			func(s *scene) { s.apply("", sameNamespace) },
			[]turn{{}, {"narrow", sharedQuestion + "=narrow"}, {}},
		},
		"a published port of a wide policy": {
			func(s *scene) { s.dial(firstVisitor); s.apply("alert", chartPolicy) },
			[]turn{{"narrow\noutside", "wide:shop/db=narrow," + published + "=outside"}, {}},
		},
		"a postponed question": {func(s *scene) { s.dial(endedJob) }, []turn{{typed: " "}, {}}},
	} {
		t.Run(name, func(t *testing.T) {
			attended, scripted := newShop(t), newShop(t)
			tt.prepare(attended)
			tt.prepare(scripted)

			for i, turn := range tt.turns {
				input, args := "y\ny\n", "--yes"
				if turn.typed != "" {
					input = turn.typed + "\n" + input
				}
				if turn.flags != "" {
					args += " --answer " + turn.flags
				}
				screen := attended.protect(input, "", "!--answer", "!to decide later")
				log := scripted.protect("", args)

				if diff := cmp.Diff(scripted.policies(), attended.policies()); diff != "" {
					t.Fatalf("run %d differs (-script +terminal):\n%s\nscript:\n%s\nterminal:\n%s", i+1, diff, log, screen)
				}
				if strings.Contains(screen, finished) != strings.Contains(log, finished) {
					t.Fatalf("run %d ends differently:\nscript:\n%s\nterminal:\n%s", i+1, log, screen)
				}
			}
		})
	}
}

func TestRunThatTriesAServiceDoesNotEnforceIt(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(*scene)
		args    string
	}{
		"narrowed in a mode of its own": {func(s *scene) { s.apply("alert", wideDB) }, narrowDB},
		"narrowed in an inherited mode": {func(s *scene) { s.inheritAlert(); s.apply("", wideDB) }, narrowDB},
		"kept":                          {func(s *scene) { s.inheritAlert(); s.apply("", wideDB) }, "--yes --answer wide:shop/db=keep"},
		"without an answer":             {func(s *scene) { s.inheritAlert(); s.apply("", wideDB) }, "--yes"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			tt.prepare(s)

			s.protect("", tt.args, "Done.", notYet)
			for service, mode := range s.modes() {
				if mode == policy.Enforce {
					t.Errorf("%s is enforced after the first run", service)
				}
			}
			s.protect("", tt.args, "2 of 2 services are enforced", finished)
		})
	}
}

func TestRiskIsShownWithItsQuestion(t *testing.T) {
	const risk = "NetworkPolicy shop/same-namespace still restricts future pods"
	s := newShop(t)
	s.apply("enforce", sameNamespace)

	s.protect("", "", risk, "To answer:")
	out := s.protect("\n", "")
	if order := []int{0, strings.Index(out, risk), strings.Index(out, "Type narrow")}; !slices.IsSorted(order) {
		t.Errorf("want the risk before the prompt:\n%s", out)
	}
}

func TestQuestionThatHoldsBackAnAnswerIsAskedAgain(t *testing.T) {
	s := newShop(t, firstVisitor, call{firstVisitor.client, "shop/db", 9000})
	s.protect("each\noutside\n\nnobody\ny\n", "", "can be stored only together", "!--answer")
	s.expect(true, firstVisitor)
}

func TestFirstRunDoesNotEnforceInheritedAlert(t *testing.T) {
	s := newShop(t)
	s.inheritAlert()
	s.apply("", wideDB+networkPolicy("api", "podSelector: {matchLabels: {app: api}}"))

	s.protect("", "--yes", "set mode alert for shop/api, shop/db", "!enforce the policies", notYet)
	s.protect("", "--yes", "2 of 2 services are enforced")
}

// openDB denies the published port of shop/db, and lets that service call everything.
const openDB = selectsDB + ", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}], egress: [{}]"

var dbEgress = call{"shop/db", "192.0.2.5", 22}

// newRevisedShop returns a shop in which the answer narrow has led to one that opens a port.
func newRevisedShop(t *testing.T, mode, policies, question string) *scene {
	s := newShop(t)
	s.apply(mode, policies)
	s.protect("", "--yes --answer "+question+","+published+"=outside", "revise the policies of shop/db", "try narrower policies", "!waits", "!--answer")
	s.expect(true, nextVisitor, dbEgress)
	return s
}

func TestNarrowingBeginsWithItsRevision(t *testing.T) {
	shared := sameNamespace + nativePolicy("db", selectsDB+", policyTypes: [Ingress, Egress]") +
		nativePolicy("api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Ingress, Egress]")
	for name, tt := range map[string]struct{ mode, policies, answer string }{
		"mode alert":       {"alert", nativePolicy("db", openDB), "wide:shop/db=narrow"},
		"mode learn":       {"learn", nativePolicy("db", openDB), "wide:shop/db=narrow"},
		"a NetworkPolicy":  {"alert", networkPolicy("db", openDB), "wide:shop/db=narrow"},
		"a shared policy":  {"alert", shared, sharedQuestion + "=narrow"},
		"a removed policy": {"alert", shared, sharedQuestion + "=remove"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRevisedShop(t, tt.mode, tt.policies, tt.answer)
			s.protect("", "--yes", "narrow", "!Narrow it?", "!has changed")
			s.expect(true, apiCall, nextVisitor)
			s.expect(false, dbEgress)
		})
	}
}

func TestNarrowingBeginsWithItsRevisionInFiles(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.writeByHand(dir, "db", openDB)
	s.inheritAlert()
	s.sync(dir)
	s.protect("", "shop/db "+narrowDB+","+published+"=outside --out "+dir, "revise the policies", "narrow the policies")
	s.sync(dir)
	s.protect("", "shop/db --out "+dir, "!Narrow it?")
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, dbEgress)
}

func TestRevisedNarrowingCoversOnlyWhatWasShown(t *testing.T) {
	laterCall := call{"198.51.100.9", "shop/db", 9000}
	for name, tt := range map[string]struct {
		change func(*scene)
		stays  call
	}{
		"a later policy": {func(s *scene) { s.apply("", nativePolicy("later", selectsDB+", ingress: [{ports: [{port: 9000}]}]")) }, laterCall},
		"a later rule": {
			func(s *scene) { s.apply("", nativePolicy("db", selectsDB+", ingress: [{}], egress: [{}]")) }, laterCall,
		},
		"undo": {func(s *scene) { s.command("undo --yes") }, dbEgress},
		"keep": {func(s *scene) { s.protect("", "--yes --answer wide:shop/db=keep") }, dbEgress},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRevisedShop(t, "alert", nativePolicy("db", openDB), "wide:shop/db=narrow")
			tt.change(s)
			for range 3 {
				s.protect("", "--yes")
			}
			s.expect(true, tt.stays)
		})
	}
}

// The revision and the narrowing create the same policy, which replaces a rule that both remove.
func TestNarrowingInFilesKeepsTheRulesOfItsRevision(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.apply("alert", networkPolicy("chart", selectsDB+", ingress: [{from: [{podSelector: {}}]}], egress: [{}]"))
	s.saveActive(dir)
	s.protect("", "shop/db "+narrowDB+","+published+"=outside --out "+dir, "revise the policies", "narrow the policies", "!would break")
	s.sync(dir)
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, dbEgress)
}

func TestRevisionThatNarrowsEverythingSettlesTheAnswer(t *testing.T) {
	s := newShop(t)
	s.apply("alert", nativePolicy("db", selectsDB+", policyTypes: [Ingress, Egress], ingress: [{from: [{podSelector: {}}]}]"))
	s.protect("", "shop/db "+narrowDB+","+published+"=outside", "revise the policies", "!try narrower", "!waits", "!--answer")
	s.protect("", "shop/db --yes", "!Narrow it?", finished)
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, call{"shop/api", "shop/db", 22})
}

// If they cannot be one change, the revision and the narrowing have a confirmation each.
func TestDeclinedRevisionBeginsNoNarrowing(t *testing.T) {
	const args = "shop/db --answer wide:shop/db=narrow," + published + "=outside"
	s := newShop(t)
	s.apply("alert", nativePolicy("db", openDB))
	s.failsPreview = func(r api.ApplyRequest) bool { return len(r.Edits) > 0 && len(r.Files) > 0 }

	s.protect("n\ny\n", args, "!Try narrower", "Nothing was changed", "--answer wide:shop/db=narrow")
	s.protect("y\ny\n", args, "Try narrower", "!--answer")
	s.protect("", "shop/db --yes", "!has changed", finished)
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, dbEgress)
}
