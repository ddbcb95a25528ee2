package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestOrderOfKinds(t *testing.T) {
	const (
		wave      = "argocd.argoproj.io/sync-wave: "
		generated = wave + "'-1', argocd.argoproj.io/sync-options: PruneLast=true"
		pod       = "template: {spec: {containers: [{env: [{name: URL, value: 'postgres://db:5432'}]}]}}"
	)
	job := func(annotations string) string {
		return object("batch/v1", "Job", "import, annotations: {"+annotations+"}", "spec: {"+pod+"}")
	}
	rules := func(version, kind, annotations string) string {
		return object(version, kind, "open, annotations: {"+annotations+"}", "spec: {podSelector: {}, ingress: [{}], egress: [{}]}")
	}
	native := func(annotations string) string { return rules("bulkhead.dev/v1alpha1", "Policy", annotations) }
	upstream := rules("networking.k8s.io/v1", "NetworkPolicy", "")
	cron := object("batch/v1", "CronJob", "report", "spec: {jobTemplate: {spec: {"+pod+"}}}")

	for name, c := range map[string]struct {
		next, active   string
		unknown, order string // a part of each, or "" for none
		fails          bool
	}{
		"same wave":        {next: job("") + native(""), unknown: `sync-wave: "-1"`},
		"Deployment":       {next: web("URL=postgres://db:5432") + native(""), unknown: `sync-wave: "-1"`},
		"Sync hook":        {next: job("argocd.argoproj.io/hook: Sync") + native(""), unknown: `sync-wave: "-1"`},
		"both early":       {next: job(wave+"'-1'") + native(generated), unknown: `sync-wave: "-2"`},
		"generated":        {next: job("") + native(generated), order: "dependsOn; under Helm"},
		"NetworkPolicy":    {next: job("") + upstream, order: "dependsOn}"},
		"only for Argo CD": {next: job("argocd.argoproj.io/hook: Sync") + native(generated)},
		"later wave":       {next: job(wave+"'1'") + native("")},
		"applied first":    {next: job("") + native(""), active: native("")},
		"CronJob":          {next: cron + native("")},

		// The annotations of a generated file do not show that Argo CD is used.
		"hook of Helm": {next: job("helm.sh/hook: post-delete") + native(generated), fails: true},
	} {
		r := check(t, db+c.next, wall+c.active, release.Options{})
		unknown, order := "", strings.Trim(fmt.Sprint(r.Order), "[]")
		for _, u := range r.Unknowns {
			if u.Kind == "hook" {
				unknown += u.Reason
			}
		}
		matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if !matches(unknown, c.unknown) || !matches(order, c.order) || r.Fails() != c.fails {
			t.Errorf("%s: got %q, %q and failure %t, want %q, %q and %t", name, unknown, order, r.Fails(), c.unknown, c.order, c.fails)
		}
	}
}
