package protect

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestIncidentGuide runs the commands of the guide in their order, from an alert to the release, and checks the packets.
func TestIncidentGuide(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/incidents.md")
	if err != nil {
		t.Fatal(err)
	}
	text, _, _ := strings.Cut(string(page), "## Was it isolated")
	commands := regexp.MustCompile(`(?m)^bulkhead [^#\n]*`).FindAllString(text, -1)

	s := newShop(t, "alert")
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: db, namespace: shop}, spec: {
		podSelector: {matchLabels: {app: db}}, ingress: [{action: Deny, severity: high, from: [{podSelector: {matchLabels: {app: web}}}]}, {}]}}' |
		bulkhead policy apply --yes -f -`)
	s.expect("api web 80 allow", "web db 80 allow")
	s.await("bulkhead graph", "→ shop/web TCP/80")
	s.await("bulkhead alerts -o json", "to cut it off: bulkhead quarantine ")
	id := regexp.MustCompile(`bulkhead quarantine (\w+)`).FindStringSubmatch(s.run(0, "bulkhead alerts -o json"))[1]

	cutOff := []string{"web db 80 deny", "web api 80 deny", "api web 80 deny", "api db 80 allow"}
	steps := []struct {
		asks   bool
		prints []string
		calls  []string
	}{
		{prints: []string{id, "shop/web called shop/db on TCP/80"}},
		{prints: []string{"bulkhead quarantine " + id}},
		{true, []string{"These clients lose it: shop/api.", "In quarantine: shop/web-1."}, cutOff},
		{true, []string{"every new replica", "To release it: bulkhead quarantine shop/web --lift"}, cutOff},
		{prints: []string{"when lifted", "with alert " + id, "1 workload is cut off"}},
		{prints: []string{"→ shop/db TCP/80"}},
		{prints: []string{"shop/web"}},
		{true, []string{"Released: shop/web."}, []string{"web api 80 allow", "api web 80 allow"}},
		{prints: []string{id}},
	}
	if len(commands) != len(steps) {
		t.Fatalf("the guide has the commands %q, want %d", commands, len(steps))
	}
	for i, step := range steps {
		line := strings.ReplaceAll(commands[i], " ID", " "+id)
		if strings.Contains(line, "--lift") {
			s.run(0, "bulkhead status", "shop/web is in quarantine; bulkhead quarantine shop/web --lift ends that")
			s.run(0, "bulkhead exposure shop/web", "in quarantine")
			s.await("bulkhead policy history", "shop/web quarantined")
			s.run(3, "bulkhead quarantine shop/web-1 --lift --yes", "the quarantine of shop/web remains")
			s.run(0, "bulkhead quarantine -n other", "Nothing is in quarantine.")
		}
		if step.asks {
			s.run(3, line, "nothing was changed")
			line += " --yes"
		}
		s.run(0, line, step.prints...)
		if step.calls != nil {
			s.expect(step.calls...)
		}
	}
	s.run(0, "bulkhead quarantine", "Nothing is in quarantine.")
	s.run(1, "bulkhead quarantine shop/wbe --yes", "not known")
	s.run(2, "bulkhead quarantine shop/web --lift --for 1h")
}
