package release_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestEarlyWorkloadNeedsItsRulesFirst(t *testing.T) {
	const (
		hook   = "argocd.argoproj.io/hook: "
		wave   = "argocd.argoproj.io/sync-wave: "
		helm   = "helm.sh/hook: pre-upgrade, helm.sh/hook-weight: "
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
		if r := check(t, next, wall+open(""), release.Options{}); len(r.Hooks) > 0 {
			t.Errorf("%+v with the rule in force: got %v, want none", c, r.Hooks)
		}
	}
}
