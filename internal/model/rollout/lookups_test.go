package rollout

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func numberedNames(format string, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf(format, i))
	}
	return out
}

func TestPlanLookups(t *testing.T) {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\nspec: {podSelector: {matchLabels: {%s}}, %s}"
	cdn := numberedNames("n%d.cdn.example", 257)

	for _, c := range []struct {
		name   string
		row    api.ServiceLookups
		shadow string // the labels of a list that is being tried, with the name a.example
		answer string
		want   []string
	}{
		{"the selector of the own policy", api.ServiceLookups{Names: []string{"a.example"}}, "", "", []string{"shadow-lookups", "app: site", "a.example"}},
		{"a shadow of an earlier release", api.ServiceLookups{}, "bulkhead.dev/service: web", "", []string{"step lookups", "bulkhead.dev/service: web"}},
		{"no filter", api.ServiceLookups{Open: "cannot be filtered"}, "", "", []string{"note DNS stays open for shop/web: cannot be filtered"}},
		{"many names", api.ServiceLookups{Names: cdn}, "", "", []string{"wait", "--answer 'lookups:shop/web=*.cdn.example'"}},
		{"a wildcard", api.ServiceLookups{Names: cdn}, "", "*.cdn.example", []string{"may also look up *.cdn.example]"}},
		{"too many to list", api.ServiceLookups{Names: cdn}, "", "listed", []string{"wait", "257 names"}},
		{"few enough", api.ServiceLookups{Names: cdn[:9]}, "", "listed", []string{"shadow-lookups", "n8.cdn.example"}},
		{"a public suffix", api.ServiceLookups{Names: numberedNames("user%d.github.io", 9)}, "", "", []string{"shadow-lookups", "user8.github.io"}},
		{"a public suffix as the answer", api.ServiceLookups{}, "", "*.github.io", []string{"wait", "anyone can register"}},
		{"names that change while tried", api.ServiceLookups{Requested: cdn[:9]}, "app: site", "", []string{"wait", "*.cdn.example"}},
		{"a record while tried", api.ServiceLookups{Requested: []string{"_x._tcp.a.example"}}, "app: site", "", []string{"wait", "=_x._tcp.a.example"}},
		{"a denied call while tried", api.ServiceLookups{Requested: cdn[:9], Blocked: cdn[:9]}, "app: site", "", []string{"step lookups", "look up a.example]"}},
		{"its answer", api.ServiceLookups{Requested: []string{"_x._tcp.a.example"}}, "app: site", "_x._tcp.a.example",
			[]string{"step lookups", "a.example, _x._tcp.a.example"}},
	} {
		now := &Facts{Modes: []api.ServiceMode{{Service: "shop/web", Mode: enforceMode}}}
		add := func(name, mode, labels, spec string, types ...string) {
			text := fmt.Sprintf(head, name, labels, spec)
			now.add(api.Policy{Kind: "Policy", Namespace: "shop", Name: name, Mode: mode, YAML: text, Selects: []string{"shop/web"}, Types: types}, ParseOne(text))
		}
		add("web", "enforce", "app: site", "policyTypes: [Egress]", "Egress")
		if c.shadow != "" {
			add("web-lookups", "shadow", c.shadow, "isolate: false, lookups: {names: [a.example]}")
		}

		r := &Run{Facts: now, Opts: &Options{Selects: func(string) bool { return true }, Answers: proposal.Answers{}}}
		if c.answer != "" {
			r.Opts.Answers["lookups:shop/web"] = c.answer
		}
		c.row.Service, c.row.StartSeen = "shop/web", true
		plan, err := r.PlanLookups(t.Context(), now, api.Lookups{Services: []api.ServiceLookups{c.row}})

		got := fmt.Sprintln(err)
		for _, step := range plan.Steps {
			got += fmt.Sprintln("step", step.Action, step.Scope, step.Change.Docs[0].Text)
		}
		for _, w := range plan.Waits {
			got += fmt.Sprintln("wait", w.Reason)
		}
		for _, note := range plan.Notes {
			got += fmt.Sprintln("note", note)
		}
		for _, want := range c.want {
			if !strings.Contains(got, want) || len(plan.Steps)+len(plan.Waits)+len(plan.Notes) != 1 {
				t.Errorf("%s: got %s, want one item with %q", c.name, got, want)
			}
		}
	}
}

// liveOwners knows whether policies come from files.
type liveOwners struct {
	Owners
	fromFile bool
}

func (o liveOwners) HasNoFile(context.Context, policy.Key) bool { return !o.fromFile }

func TestListJoinsTheOwnPolicy(t *testing.T) {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\nspec: {podSelector: {matchLabels: {app: web}}, %s}"
	for _, c := range []struct {
		name, out, want string
		fromFile        bool
		missing         []api.MissingNode
	}{
		{name: "a live step", want: "web"},
		{name: "a folder", out: "files", want: "web-lookups"},
		{name: "an applied file", fromFile: true, want: "web-lookups"},
		{name: "a node of v0.5.0", missing: []api.MissingNode{{Node: "old"}}, want: "web-lookups"},
	} {
		now := &Facts{Modes: []api.ServiceMode{{Service: "shop/web", Mode: enforceMode}}}
		add := func(name, mode, spec string, types ...string) {
			text := fmt.Sprintf(head, name, spec)
			now.add(api.Policy{Kind: "Policy", Namespace: "shop", Name: name, Mode: mode, Source: "api", YAML: text, Selects: []string{"shop/web"}, Types: types}, ParseOne(text))
		}
		add("web", "enforce", "policyTypes: [Egress]", "Egress")
		add("web-lookups", "shadow", "isolate: false, lookups: {names: [a.example]}")

		r := &Run{Facts: now, Owners: liveOwners{fromFile: c.fromFile}, Opts: &Options{Out: c.out, Selects: func(string) bool { return true }}}
		r.Opts.Accept = []string{RiskIncomplete}
		plan, err := r.PlanLookups(t.Context(), now, api.Lookups{Services: []api.ServiceLookups{{Service: "shop/web", StartSeen: true}}, Missing: c.missing})
		if err != nil || len(plan.Steps) != 1 {
			t.Fatalf("%s: got %+v, %v; want one step", c.name, plan, err)
		}
		if d := plan.Steps[0].Change.Docs[0]; d.Key.Name != c.want || !strings.Contains(d.Text, "a.example") || len(plan.Steps[0].Shadows) != 1 {
			t.Errorf("%s: got %+v, want the list in %s instead of its shadow", c.name, plan.Steps[0], c.want)
		}
	}
}

// Mode alert would let every lookup pass.
func TestEnforcedLookupsAreNotTriedInAlert(t *testing.T) {
	const list = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: names, namespace: shop}\n" +
		"spec: {podSelector: {}, isolate: false, lookups: {}}"
	var f Facts
	f.add(api.Policy{Kind: "Policy", Namespace: "shop", Name: "names", Mode: "enforce", YAML: list, Selects: []string{"shop/web"}}, ParseOne(list))

	for _, c := range []struct {
		service   string
		workloads int
		want      Action
	}{{"shop/web", 1, TryShadow}, {"shop/backup", 0, TryShadow}, {"forum/backup", 0, Try}} {
		if _, got := f.stage(api.ServiceMode{Service: c.service, Mode: enforceMode, Workloads: c.workloads}, &Options{}); got != c.want {
			t.Errorf("%s: got %s, want %s", c.service, got, c.want)
		}
	}
}
