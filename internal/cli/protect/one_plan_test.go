package protect_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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
