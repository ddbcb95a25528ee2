package protect_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// advisor answers from the daemon of a scene.
type advisor struct{ *api.Client }

func (a advisor) Patch(ctx context.Context, intent api.PatchRequest, _ string) (api.Patch, error) {
	return a.Client.Patch(ctx, intent)
}

// chartOwns stands in for a tool that owns the policy "chart".
type chartOwns struct{ rollout.Owners }

func (chartOwns) Editable(_ context.Context, key policy.Key) bool { return key.Name != "chart" }

// planPruning plans the pruning of namespace shop in a cluster that lacks the namespace "gone".
func (s *scene) planPruning() rollout.Plan {
	s.t.Helper()
	r := rollout.NewRun(rollout.Options{Namespace: "shop", Selects: func(string) bool { return false }}, advisor{s.client})
	r.Owners = chartOwns{}
	r.Facts = &rollout.Facts{}
	s.check(r.Facts.LoadPolicies(s.t.Context(), s.client))
	plan, _, err := r.PlanPruning(s.t.Context(), r.Facts, func(name string) bool { return name == "gone" })
	s.check(err)
	return plan
}

func toNamespace(name string) string {
	return "{to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}}]}"
}

func TestPruneMissingNamespaces(t *testing.T) {
	const list = "{to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [gone, shop]}]}}]}"
	const denial = "{action: Deny, to: [{service: {namespace: gone, name: db}}]}"
	s := newShop(t)
	s.apply("", nativePolicy("db", selectsDB+", egress: ["+toNamespace("shop")+"]"))
	if plan := s.planPruning(); len(plan.Steps) > 0 {
		t.Errorf("got the step %+v, want none", plan.Steps[0])
	}

	s.apply("", nativePolicy("db", selectsDB+", egress: ["+strings.Join([]string{toNamespace("gone"), toNamespace("shop"), list, denial}, ", ")+"]"))
	plan := s.planPruning()
	if len(plan.Steps) != 1 || len(rollout.ParseOne(plan.Steps[0].Policies).Spec.Egress) != 3 || strings.Count(plan.Steps[0].Policies, "gone") != 2 {
		t.Errorf("got %+v, want one step that removes only the first rule", plan)
	}
}

func TestOwnedPolicyIsPrunedSeparately(t *testing.T) {
	s := newShop(t)
	spec := selectsDB + ", egress: [" + toNamespace("gone") + ", " + toNamespace("shop") + "]"
	s.apply("", networkPolicy("chart", spec)+networkPolicy("live", spec))

	var got []string
	for _, step := range s.planPruning().Steps {
		for _, d := range step.Change.Docs {
			got = append(got, d.Key.Name)
		}
		got = append(got, "|")
	}
	if want := []string{"live", "|", "chart", "|"}; !slices.Equal(got, want) {
		t.Errorf("got the steps %q, want %q", got, want)
	}
}

func TestEmptiedPolicyIsOfferedForRemoval(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", sameNamespace)
	s.protect("", narrowShared, "Done.")
	s.protect("", "--yes", narrowed)
	s.protect("", "--yes --prune", "No policy needs a change") // it alone isolates future pods

	s.apply("", networkPolicy("deny-all", "podSelector: {}, policyTypes: [Ingress, Egress]"))
	s.protect("", "--yes", "some policies have no effect")
	s.protect("", "--yes --prune", "same-namespace, which has no effect", "!deny-all", "!Would allow", "Done.", finished)
	s.expect(true, apiCall)
	s.expect(false, strangerCall)
}

func TestDowntimeIsNotIdleTime(t *testing.T) {
	const day = 24 * 60 * 60
	s := newShop(t)
	s.apply("enforce", nativePolicy("db", selectsDB+", ingress: [{from: [{ipBlock: {cidr: 192.0.2.9/32}}]}]"))
	s.clock.Add(day)
	s.Shadows.Flush()
	s.check(s.Store.Close())

	s.clock.Add(3 * day)
	s.open("shop/api", "shop/db")
	s.protect("", "--prune --idle 48h", "No policy needs a change")
	s.clock.Add(day + 1)
	s.protect("", "--prune --idle 48h", "unused since")
}
