package dataplane

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestReportMarksSupersededRules(t *testing.T) {
	for app, want := range map[string]bool{"cart": true, "db": false} {
		dp, me := testManager(t), shopWorkload(0, app)
		dp.index.Upsert(me)
		w := monitoredWorkload(dp, me.ID)
		dp.insert(w)
		w.state.Valid, w.state.policies = true, dp.desired.Snapshot().Policies.Set

		applyPolicy(t, dp.desired, cartFromWeb)
		if got := dp.ActiveRules().Workloads[state.RulesKey(&me)]; got.Problem != "" || got.Superseded != want {
			t.Errorf("%s: got %+v, want superseded: %t", app, got, want)
		}
	}
}

func TestReportDoesNotConfirmUnwrittenLookups(t *testing.T) {
	const list = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: cart-lookups, namespace: shop},
  spec: {podSelector: {matchLabels: {app: cart}}, isolate: false, lookups: {names: [api.pay.example]}}}`
	for app, want := range map[string]bool{"cart": false, "db": true} {
		dp, me := testManager(t), shopWorkload(0, app)
		dp.index.Upsert(me)
		enforce := api.ApplyRequest{Mode: "enforce", Services: []string{"shop/" + app}}
		if _, _, err := dp.desired.Apply(t.Context(), enforce, func(*desired.Plan) error { return nil }); err != nil {
			t.Fatal(err)
		}
		w := monitoredWorkload(dp, me.ID)
		dp.insert(w)
		w.state.Valid, w.state.policies, w.state.Spec.Mode = true, dp.desired.Snapshot().Policies.Set, policy.Enforce

		reports := map[string]state.Report{"before the node has the list": dp.ActiveRules()}
		applyPolicy(t, dp.desired, list)
		reports["before it has written the list"] = dp.ActiveRules()
		s := dp.desired.Snapshot().At(dp.index.View())
		for when, report := range reports {
			got := state.NewLocalTable(s, report).Of(s.View.Workload(me.ID))
			if confirmed := got.Status != api.ProtectionUnconfirmed; confirmed != want {
				t.Errorf("%s, %s: got %+v, want confirmed: %t", app, when, got, want)
			}
		}
	}
}
