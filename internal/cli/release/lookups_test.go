package release_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

func lookupList(labels, names string) string {
	return object("bulkhead.dev/v1alpha1", "Policy", "names",
		"spec: {podSelector: {matchLabels: {"+labels+"}}, isolate: false, lookups: {names: ["+names+"]}}")
}

func TestLookups(t *testing.T) {
	const call = "web>new.corp.example:5432"
	next := web("DB_URL=postgres://new.corp.example:5432/shop")
	list, listed := lookupList("app: web", "old.corp.example"), lookupList("app: web", "new.corp.example")
	byRange := closed("wall", "egress: [{to: [{ipBlock: {cidr: 198.51.100.0/28}}], ports: [{port: 5432}]}]")
	toWorld := closed("wall", "egress: [{to: [{network: world}], ports: [{port: 5432}]}]")
	alias := object("v1", "Service", "db", "spec: {type: ExternalName, externalName: new.corp.example}")

	for _, s := range []scenario{
		{name: "a range", release: next, now: byRange + list, want: call},
		{name: "the world", release: next, now: toWorld + list, want: call},
		{name: "open egress", release: next, now: list, want: call},
		{name: "a listed name", release: next, now: toWorld + listed},
		{name: "an alias", release: web("DB_URL=postgres://db:5432/shop") + alias, now: toWorld + list},
	} {
		t.Run(s.name, s.run)
	}

	if got := summary(check(t, next+list, next+byRange+listed, release.Options{})); got != call {
		t.Errorf("a name that leaves the list: got %q, want %q", got, call)
	}
}

func TestLostLookups(t *testing.T) {
	own := object("bulkhead.dev/v1alpha1", "Policy", "web", "spec: {podSelector: {matchLabels: {app: web}}, egress: [{}]}")
	labelled := func(name, labels string) string {
		return object("apps/v1", "Deployment", name,
			"spec: {selector: {}, template: {metadata: {labels: {"+labels+"}}, spec: {containers: [{}]}}}")
	}
	for _, c := range []struct {
		name, selector, release string
		lost                    bool
	}{
		{"a rename, with a list for the name", "bulkhead.dev/service: web", labelled("site", "app: web, v: a"), true},
		{"a rename, with a list for the labels", "app: web", labelled("site", "app: web"), false},
		{"other labels", "v: a", labelled("web", "app: web"), true},
		{"another service", "app: web", labelled("db", "app: db"), false},
	} {
		report := check(t, c.release, labelled("web", "app: web, v: a")+own+lookupList(c.selector, ""), release.Options{})
		if got := len(report.Lost) == 1 && strings.Contains(report.Lost[0].Reason, "lookups"); got != c.lost {
			t.Errorf("%s: got %v, want a finding about lookups: %t", c.name, report.Lost, c.lost)
		}
	}
}

// A hint does not fail a check. Its denied lookup is also an unknown, which fails a strict one, until the user decides.
func TestLookupsOfHints(t *testing.T) {
	next, list := web("API_URL=https://new.pay.example/v1"), lookupList("app: web", "")
	toWorld := closed("wall", "egress: [{to: [{network: world}], ports: [{port: 443}]}]")
	refused := strings.Replace(list, "name: names", "name: names, annotations: {bulkhead.dev/refused-lookups: '*.pay.example'}", 1)
	const question = "declared:shop/web:new.pay.example:TCP/443"

	for _, c := range []struct {
		name, now string
		answers   proposal.Answers
		unknown   bool
	}{
		{name: "only the lookup is denied", now: toWorld + list, unknown: true},
		{name: "the connection is denied too", now: closed("wall", "egress: []") + list, unknown: true},
		{name: "a listed name", now: toWorld + lookupList("app: web", "new.pay.example")},
		{name: "open lookups", now: closed("wall", "egress: []")},
		{name: "a refused name", now: toWorld + refused},
		{name: "an unused name", now: toWorld + list, answers: proposal.Answers{question: "unused"}},
		{name: "the running version has it too", now: toWorld + list + next},
	} {
		report := check(t, next, c.now, release.Options{Answers: c.answers})
		got := slices.ContainsFunc(report.Unknowns, func(u declared.Unknown) bool { return u.Subject == "shop/web → new.pay.example" })
		if got != c.unknown || len(report.Denied) > 0 {
			t.Errorf("%s: got unknowns %v and denied calls %v; want none denied, and an unknown: %t", c.name, report.Unknowns, report.Denied, c.unknown)
		}
		if got && report.Hints[0].IfUnused != question+"=unused" {
			t.Errorf("%s: got the answer %q, want one to %s", c.name, report.Hints[0].IfUnused, question)
		}
	}
}

func TestLookupsOfRecords(t *testing.T) {
	for setting, record := range map[string]string{
		"DB_URL=mongodb+srv://cluster.db.example/shop": "_mongodb._tcp.cluster.db.example",
		"LDAP_HOST=_ldap._tcp.corp.example":            "_ldap._tcp.corp.example",
	} {
		_, host, _ := strings.Cut(record, "._tcp.")
		if got := check(t, web(setting), lookupList("app: web", record), release.Options{}).Hints; len(got) > 0 {
			t.Errorf("%s with its record listed: got hints %v, want none", setting, got)
		}
		want := "bulkhead allow shop/web " + record + " lookup --future"
		if got := check(t, web(setting), lookupList("app: web", host), release.Options{}).Hints; len(got) != 1 || got[0].Commands[0] != want {
			t.Errorf("%s with its host listed: got hints %v, want one with %s", setting, got, want)
		}
	}
}

// No real name leads to a range for documentation, which lists of bogons include.
func TestNameBesideDeniedBogons(t *testing.T) {
	now := closed("wall", "egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.0/24}}]}, {to: [{dnsName: new.corp.example}]}]")
	if got := summary(check(t, web("DB_URL=postgres://new.corp.example:5432/shop"), now, release.Options{})); got != "" {
		t.Errorf("got %q, want no finding", got)
	}
}

func TestUpstreamWithoutRule(t *testing.T) {
	const wall = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: wall, namespace: default}, " +
		"spec: {podSelector: {}, policyTypes: [Egress]}}\n"
	query := api.Connection{Client: "default/shop-dns", Server: "192.0.2.53", Protocol: "UDP", Port: 53}
	for setting, want := range map[string]string{
		"dns: 127.0.0.1":  "dns>192.0.2.53:53",
		"dns: 192.0.2.53": "",
		"":                "dns>192.0.2.53:53?",
	} {
		next := "name: shop\nservices: {dns: {" + setting + "}}\n"
		if got := summary(checkIn(t, next, wall, release.Options{}, func(w *release.World) { w.AddUpstream(query) })); got != want {
			t.Errorf("with {%s}: got %q, want %q", setting, got, want)
		}
	}
}
