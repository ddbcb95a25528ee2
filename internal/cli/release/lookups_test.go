package release_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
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
