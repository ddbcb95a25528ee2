package trial

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var end = time.Date(2027, 3, 1, 18, 0, 0, 0, time.UTC)

// parsed returns the policies of a trial as a daemon reads them.
func parsed(t *testing.T, trial Trial) []policy.Policy {
	t.Helper()
	text, err := policy.MarshalAll(trial.Policies())
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, string(text))
}

func parse(t *testing.T, text string) []policy.Policy {
	t.Helper()
	policies, err := policy.Parse("trial.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return policies
}

func TestPoliciesAreValidAndDistinct(t *testing.T) {
	seen := map[policy.Key]bool{}
	for _, name := range []string{"migrate", "my_blog-Web", "my-blog-web", "a\nb: c", "é", strings.Repeat("long.", 60)} {
		for _, clusterWide := range []bool{false, true} {
			service := identity.Service{Namespace: "shop", Name: name}
			for _, p := range parsed(t, Trial{Service: service, Until: end, ClusterWide: clusterWide}) {
				if got := ServiceOf(&p); got != service.String() {
					t.Errorf("%s belongs to %q; want %q", p.Key(), got, service)
				}
				if !clusterWide && p.Namespace != "shop" {
					t.Errorf("%s is outside the team's namespace", p.Key())
				}
				if seen[p.Key()] {
					t.Errorf("two trials share %s", p.Key())
				}
				seen[p.Key()] = true
			}
		}
	}
}

func TestPermanentPolicyIsNoTrial(t *testing.T) {
	for _, spec := range []string{
		"{podSelector: {}, ingress: [{expires: 2027-03-01}]}",
		"{podSelector: {}, isolate: false, ingress: [{}]}",
		"{podSelector: {}, isolate: false, ingress: [{expires: 2027-03-01}, {}]}",
		"{podSelector: {}, isolate: false, ingress: [{action: Deny, expires: 2027-03-01}]}",
	} {
		p := parse(t, "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: a, annotations: {"+Annotation+": shop/a}}, spec: "+spec+"}")
		if service := ServiceOf(&p[0]); service != "" {
			t.Errorf("%s is a trial of %s", spec, service)
		}
	}
}

func TestOverrides(t *testing.T) {
	const (
		global   = "{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: a}, spec: {namespaceSelector: {}, "
		baseline = "{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: a}, " +
			"spec: {tier: Baseline, priority: 1, subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}}"
	)
	for _, c := range []struct {
		text            string
		byTeam, byAdmin bool
	}{
		{global + "ingress: [{action: Deny}]}}", false, false},
		{global + "priority: 10000, ingress: [{action: Deny}]}}", true, false},
		{global + "priority: 10000, ingress: [{}]}}", false, false},
		{baseline, true, true},
	} {
		p := &parse(t, c.text)[0]
		byTeam := Trial{}.Overrides(p)
		byAdmin := Trial{ClusterWide: true}.Overrides(p)
		if byTeam != c.byTeam || byAdmin != c.byAdmin {
			t.Errorf("%s: overridden by a team: %v, by an administrator: %v", c.text, byTeam, byAdmin)
		}
	}
}

func TestTrialOfJob(t *testing.T) {
	if job, ok := (Trial{Service: identity.Service{Namespace: "shop", Name: "migrate"}}).AsJob(); ok {
		t.Errorf("migrate: got a second trial %+v, want none", job)
	}

	typed := Trial{Service: identity.Service{Namespace: "shop", Name: "restore-20261228"}, Until: end}
	job, _ := typed.AsJob()
	set, err := policy.NewSet(append(parsed(t, typed), parsed(t, job)...)...)
	if err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[identity.Owner]bool{
		{Kind: "Job", Name: "restore-20261228"}:         true,
		{Kind: "StatefulSet", Name: "restore-20261228"}: true,
		{Kind: "Job", Name: "restore-20261229"}:         false,
		{Kind: "StatefulSet", Name: "restore"}:          false,
	} {
		w := &identity.Workload{ID: owner.Kind + owner.Name, Namespace: "shop", Name: owner.Name + "-0"}
		if owner.Kind == "Job" {
			w.Labels = identity.Labels{jobLabel: owner.Name}
		}
		w.Service = identity.ServiceOfPod(w.Namespace, w.Name, owner, w.Labels, nil)
		if got := len(set.About(w, policy.Egress)) > 0; got != want {
			t.Errorf("%v: selected %t, want %t", owner, got, want)
		}
	}
}
