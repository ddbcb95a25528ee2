package dataplane

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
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
		w := monitoredWorkload(dp, me.ID)
		dp.insert(w)
		w.state.Valid, w.state.policies = true, dp.desired.Snapshot().Policies.Set

		applyPolicy(t, dp.desired, list)
		if got := dp.ActiveRules().Workloads[state.RulesKey(&me)]; (got.Problem == "") != want {
			t.Errorf("%s: got %+v, want confirmed: %t", app, got, want)
		}
	}
}
