package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestEarlyWorkloadNeedsItsRulesFirst(t *testing.T) {
	const (
		hook   = "argocd.argoproj.io/hook: "
		wave   = "argocd.argoproj.io/sync-wave: "
		helm   = "helm.sh/hook: pre-upgrade, helm.sh/hook-weight: "
		both   = "helm.sh/hook: 'pre-install,pre-upgrade'"
		first  = both + ", helm.sh/hook-weight: '-5'"
		brief  = first + ", helm.sh/hook-delete-policy: 'before-hook-creation, Hook-Succeeded'"
		noRule = "none"
		pod    = "{containers: [{env: [{name: URL, value: 'postgres://db:5432'}]}]}"
	)
	job := func(name, annotations string) string {
		return "{apiVersion: batch/v1, kind: Job, metadata: {" + name + ", annotations: {" + annotations + "}}, spec: {template: {spec: " + pod + "}}}"
	}
	named := func(annotations string) string { return job("name: migrate", annotations) }
	idle := func(annotations string) string {
		return strings.Replace(job("generateName: migrate-", annotations), pod, "{containers: [{}]}", 1)
	}
	open := func(annotations string) string {
		return closed("open, annotations: {"+annotations+"}", "ingress: [{}], egress: [{}]")
	}

	for _, c := range []struct {
		workload, rule string // rule has the annotations of the release's policy
		early          bool
	}{
		{named("helm.sh/hook: 'post-install, pre-upgrade'"), noRule, true},
		{named("helm.sh/hook: post-install"), noRule, false},
		{named(""), noRule, false},
		{named(""), "", false},
		{named(hook + "PreSync"), "", true},
		{job("generateName: migrate-", hook+"PreSync"), "", true},
		{job("generateName: migrate-", hook+"PreSync") + "\n---\n" + idle(hook+"PostSync"), "", true},
		{idle(hook+"PostSync") + "\n---\n" + job("generateName: migrate-", hook+"PreSync"), "", true},
		{named("helm.sh/hook: 'pre-install,pre-upgrade'"), "helm.sh/hook: pre-install, helm.sh/hook-weight: '-1'", true},
		{named("helm.sh/hook: pre-install"), "helm.sh/hook: 'pre-install,pre-upgrade', helm.sh/hook-weight: '-1'", false},
		{named(hook + "PreSync"), wave + "'-5'", true},
		{named(hook + "PreSync"), hook + "PreSync", false},
		{named(hook + "Sync, " + wave + "'-1'"), "", true},
		{named(hook + "PostSync, " + wave + "'-1'"), "", false},
		{named(wave + "'-1'"), "", true},
		{named(wave + "'-1'"), wave + "'-1'", false},
		{named(wave + "'1'"), "", false},
		{named(""), wave + "'1'", true},
		{named(helm + "'0'"), helm + "'-1'", false},
		{named(helm + "'0'"), helm + "'0'", true}, // "migrate" precedes "open"
		{job("name: prepare", both), both, false},
		{job("name: open", both), both, true}, // Helm creates a custom kind last
		{job("generateName: prepare-", both), both, true},
		{named(both + ", " + hook + "Sync"), "", true}, // Helm ignores the second
		{named(both + ", " + wave + "'5'"), both, true},
		{named("helm.sh/hook: Pre-Install"), "", true},
		{named(both), brief, false},
		{named(both), "helm.sh/hook: 'pre-install,pre-upgrade,typo', helm.sh/hook-weight: '-5'", true},
		{named("helm.sh/hook: post-install"), brief, true},
		{named("helm.sh/hook: 'pre-install,post-install'"), brief, true},
		{named("helm.sh/hook: post-install"), first, false},
		{named("helm.sh/hook: test"), "", false},
		{named("helm.sh/hook: test"), brief, true},
		{named("helm.sh/hook: pre-delete"), "", false},
		{named("helm.sh/hook: post-delete"), "", true},
		{named("helm.sh/hook: post-delete"), "helm.sh/resource-policy: keep", false},
		{named("helm.sh/hook: pre-rollback"), first, false},
		{named(""), first, false},
		{named(""), brief, true},
		{named(""), "helm.sh/hook: pre-install", true},
		{named(""), "helm.sh/hook: test", true},
		{named(""), hook + "Skip", true},
		{named(""), hook + "PreSync, argocd.argoproj.io/hook-delete-policy: HookSucceeded", true},
		{named(hook + "PostSync"), hook + "PreSync, argocd.argoproj.io/hook-delete-policy: HookSucceeded", false},
		{named(hook + "Skip"), wave + "'1'", false},
		{"{apiVersion: v1, kind: List, items: [" + named(hook+"PreSync") + "]}", "", true},
		{"{apiVersion: v1, kind: Pod, metadata: {generateName: check-, annotations: {" + hook + "PreSync}}, spec: " + pod + "}", "", true},
		{"{apiVersion: apps/v1, kind: Deployment, metadata: {name: api, annotations: {" + wave + "'-1'}}, " +
			"spec: {selector: {}, template: {metadata: {labels: {app: api}}, spec: " + pod + "}}}", "", true},
	} {
		next := db + "---\n" + c.workload + "\n"
		if c.rule != noRule {
			next += open(c.rule)
		}
		if r := check(t, next, wall, release.Options{}); len(r.Hooks) > 0 != c.early || c.early && !r.Fails() {
			t.Errorf("%+v: got %v and failure %t", c, r.Hooks, r.Fails())
		}
		active := open("")
		if strings.Contains(c.rule, "delete") || strings.Contains(c.workload, "post-delete") { // the release deletes that one
			active = strings.Replace(active, "open", "other", 1)
		}
		if r := check(t, next, wall+active, release.Options{}); len(r.Hooks) > 0 {
			t.Errorf("%+v with the rule in force: got %v, want none", c, r.Hooks)
		}
	}
}

func TestRulesInHooks(t *testing.T) {
	const hook = "helm.sh/hook: 'pre-install,pre-upgrade'"
	open := func(annotations string) string {
		return closed("open, annotations: {"+annotations+"}", "ingress: [{}], egress: [{}]")
	}
	client := web("URL=postgres://db:5432")
	job := object("batch/v1", "Job", "migrate, annotations: {"+hook+"}",
		"spec: {template: {spec: {containers: [{env: [{name: URL, value: 'postgres://db:5432'}]}]}}}")

	for name, c := range map[string]struct{ next, now, want string }{
		"an upgrade replaces the hook":     {client + open(hook), "", "hook"},
		"only Argo CD orders the rule":     {job + open("argocd.argoproj.io/hook: PreSync"), "", "hook"},
		"the hook deletes the active rule": {client + open(hook+", helm.sh/hook-delete-policy: hook-succeeded"), open(""), "is deleted"},
		"an ordinary policy is too late":   {job + open("helm.sh/hook: pre-install, helm.sh/hook-weight: '-1'"), "", "apply them first"},
	} {
		r := check(t, db+c.next, wall+c.now, release.Options{})
		if got := fmt.Sprint(summary(r), r.Hooks); !strings.Contains(got, c.want) || r.Fails() != (c.want != "hook") {
			t.Errorf("%s: got %s and failure %t, want %q", name, got, r.Fails(), c.want)
		}
	}
}
