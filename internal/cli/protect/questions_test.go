package protect_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

const published = "published:shop/db:TCP/5432"

var (
	apiCall      = call{"shop/api", "shop/db", 5432}
	firstVisitor = call{"198.51.100.66", "shop/db", 5432}
	nextVisitor  = call{"203.0.113.7", "shop/db", 5432}
	strangerCall = call{"staging/api", "shop/db", 5432}
)

// newShop returns a scene in which shop/api and the given clients have called shop/db.
func newShop(t *testing.T, calls ...call) *scene {
	s := newScene(t, "shop/api", "shop/db", "staging/api")
	for _, c := range append(calls, apiCall) {
		if _, running := s.addrs[c.client]; !running && strings.Contains(c.client, "/") {
			s.start(c.client)
		}
		s.dial(c)
	}
	return s
}

// protect runs the command for namespace shop. Its output must contain each of want, and none of those after a "!".
func (s *scene) protect(input, args string, want ...string) string {
	s.t.Helper()
	out, err := s.run(input, strings.Fields("-n shop "+args)...)
	out += fmt.Sprintf("error: %v", err)
	for _, part := range want {
		text, unwanted := strings.CutPrefix(part, "!")
		if strings.Contains(out, text) == unwanted {
			s.t.Fatalf("protect %s: want %q in:\n%s", args, part, out)
		}
	}
	return out
}

const (
	finished = "error: <nil>"
	noExcess = "!more than the learned calls"
)

func TestStepsNameClosedDirections(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes", "shop/api  shop/db TCP/5432\n", "shop/db may call nothing.", "!To answer", "!observed:")
	s.protect("", "--yes --details", "enforce the policies", "closed: egress of shop/db.", "closed: ingress of shop/api.", finished)
}

// listsCall reports whether the table of a plan has a call.
func listsCall(out, client, server string, port uint16) bool {
	row := fmt.Sprintf(`(?m)^%s  +(.*; )?%s (on all ports|[^;\n]*TCP/%d\b)`, regexp.QuoteMeta(client), regexp.QuoteMeta(server), port)
	return regexp.MustCompile(row).MatchString(out)
}

func TestLargePlanHidesOnlyObservedCalls(t *testing.T) {
	calls := []call{firstVisitor}
	for i := range 61 {
		calls = append(calls, call{fmt.Sprintf("shop/job-%c%c", 'a'+i/26, 'a'+i%26), "shop/db", 5432})
	}
	s := newShop(t, calls...)
	const answer = "--answer " + published + "=outside"
	s.protect("", answer, "\noutside  ", "Rules for calls that were seen: 124 more", "!job-ab")
	s.protect("", answer+" --details", "closed: ingress of shop/job-ab (watched", "observed: shop/job-ab → shop/db TCP/5432")
	s.protect("d\nn\n", answer, "observed: shop/job-ab → shop/db TCP/5432", "!Done.")
}

func TestPublishedPort(t *testing.T) {
	for choice, allowed := range map[string][]call{"addresses": {firstVisitor}, "outside": {firstVisitor, nextVisitor}, "nobody": nil} {
		t.Run(choice, func(t *testing.T) {
			s := newShop(t, firstVisitor)
			s.protect("", "--yes", "Who may call", "shop/db TCP/5432 (called by 198.51.100.66)")
			out := s.protect("", "--yes", "1 of 2 services are enforced", "!"+finished)
			answer := regexp.MustCompile(`(?s)Answer [^\n]*` + choice + `.*To answer: .*--answer (\S+=)CHOICE`).FindStringSubmatch(out)
			if answer == nil {
				t.Fatalf("no command for the choice:\n%s", out)
			}
			answer[1] += choice
			s.protect("", "--answer "+answer[1], "!Done.", "Next: bulkhead protect -n shop --accept traffic,start --answer")
			out = s.protect("", "--yes --answer "+answer[1], "Done.", "!To answer", "!--answer")
			if listed := listsCall(out, "outside", "shop/db", 5432); listed != (choice == "outside") {
				t.Errorf("the wider rule is listed: %v\n%s", listed, out)
			}
			s.protect("", "--yes", "2 of 2 services are enforced", "!To answer", finished)
			s.expect(true, append(allowed, apiCall)...)
			s.expect(false, slices.DeleteFunc([]call{firstVisitor, nextVisitor, strangerCall}, func(c call) bool { return slices.Contains(allowed, c) })...)
		})
	}
}

func TestQuestionOnTerminal(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.protect("\nn\n", "", "Type outside (any address), nobody, addresses", "needs an answer")
	s.protect("everyone\noutside\ny\n", "", "press Enter to decide later", "Write 2 policies", "Done.")
	s.protect("y\n", "", "!Who may call", "2 of 2 services are enforced")
	s.expect(true, nextVisitor)
}

func TestBadAnswers(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.protect("", "--yes --answer "+published+"=all", "want one of addresses, outside, nobody", "!Done.")
	s.protect("", "--yes --answer outside", "want QUESTION=CHOICE", "!Done.")
	s.protect("", "--answer published:shop/db:TCP/sql=outside", "TCP/sql has no effect", "1 is waiting")
}

// TestAnswerIsChanged also covers a question that blocks nothing and is answered after enforcement.
func TestAnswerIsChanged(t *testing.T) {
	const shared = "shared:shop/db:TCP/5432"
	s := newShop(t, firstVisitor, call{"a/x", "shop/db", 5432}, call{"b/x", "shop/db", 5432})
	s.protect("", "--yes --answer "+published+"=addresses", "To answer:", shared+"=CHOICE", "write 2 policies")
	s.protect("", "--yes", finished)
	s.expect(false, strangerCall, nextVisitor)

	s.protect("", "--yes --answer "+shared+"=cluster", "revise the policies of shop/db", "\nevery pod ", finished)
	s.expect(true, strangerCall, firstVisitor)
	s.protect("", "--yes --answer "+shared+"=cluster", "!Plan: ", "!To answer", finished)
	s.protect("", "--yes --answer "+shared+"=observed", "removes: every pod → shop/db TCP/5432", finished)
	s.protect("", "--yes --answer "+published+"=nobody", "removes: 198.51.100.66/32 → shop/db TCP/5432", finished)
	s.expect(false, strangerCall, firstVisitor)
	s.expect(true, apiCall)
}

// widePolicy is what earlier releases generated, with a rule that a user has added.
const widePolicy = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{protocol: TCP, port: 5432}]
  # For backups.
  - {from: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{protocol: TCP, port: 22}]}
  - {from: [{namespaceSelector: {}}, {ipBlock: {cidr: 192.0.2.9/32}}], ports: [{protocol: TCP, port: 9187}]}
`

func newWideShop(t *testing.T) *scene {
	s := newShop(t, firstVisitor)
	s.apply("enforce", widePolicy)
	s.protect("", "--yes")
	s.protect("", "--yes", "allows more than the calls that were seen", "every address and every pod → shop/db TCP/5432; every pod → shop/db TCP/9187", finished)
	s.expect(true, strangerCall, nextVisitor)
	return s
}

func TestNarrow(t *testing.T) {
	s := newWideShop(t)
	s.protect("", "--yes --answer wide:shop/db=narrow", "shop/db TCP/5432 (called by", "!Plan: ", "!"+finished)
	s.protect("narrow\nnobody\ny\n", "", "every pod → shop/db TCP/9187", "shop/api  shop/db TCP/5432", "only raise alerts", "Done.")
	s.expect(true, strangerCall)
	s.protect("", "--yes", "narrow the policies of shop/db", "removes: every pod → shop/db TCP/9187",
		"The policies of shop/db allow more than the learned calls", finished)
	s.expect(true, apiCall, call{"192.0.2.5", "shop/db", 22}, call{"192.0.2.9", "shop/db", 9187})
	s.expect(false, strangerCall, firstVisitor, call{"staging/api", "shop/db", 9187})
	s.protect("", "--yes", "!To answer", "!Plan: ", finished)
}

func TestKeep(t *testing.T) {
	s := newWideShop(t)
	s.protect("", "--yes --answer wide:shop/db=keep", "Done.", "!removes")
	s.protect("", "--yes", "!To answer", "!Plan: ", finished)
	s.expect(true, strangerCall, nextVisitor)
}

func TestAnswersInFiles(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "shop-db.yaml")
	s := newShop(t, firstVisitor)
	s.protect("", "--yes --out "+dir+" --answer "+published+"=outside", "\noutside ", "wrote")
	s.protect("", "--yes --out "+dir, "!To answer", "unchanged  "+file)
	s.apply("alert", read(file))
	s.expect(true, nextVisitor)

	s = newWideShop(t)
	s.check(os.WriteFile(file, []byte("kind: ConfigMap\napiVersion: v1\nmetadata:   {name: other}\n---\n"+widePolicy), 0o644))
	s.protect("", "--yes --out "+dir+" --answer wide:shop/db=narrow,"+published+"=addresses", "wrote")
	s.expect(true, nextVisitor)
	if text := read(file); !strings.Contains(text, "# For backups.") || !strings.Contains(text, "metadata:   {name: other}") {
		t.Errorf("the file has lost a comment or a document:\n%s", text)
	}
	s.apply("enforce", read(file))
	s.expect(true, apiCall, firstVisitor)
	s.expect(false, nextVisitor, strangerCall)
}

func TestReportAsJSON(t *testing.T) {
	s := newShop(t, firstVisitor)
	out, _ := s.run("", "-n", "shop", "-o", "json", "--answer", published+"=outside")
	var report rollout.Report
	s.check(json.Unmarshal([]byte(out), &report))
	isWider := func(r api.ProposedRule) bool {
		return r.Basis == api.BasisWider && r.Question == published && len(r.Evidence) == 1
	}
	if len(report.Questions) != 1 || report.Questions[0].Answer != "outside" || !slices.ContainsFunc(report.Steps[0].Rules, isWider) {
		t.Errorf("the report lacks the question or its rule:\n%s", out)
	}
}
