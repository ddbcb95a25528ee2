package query

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestQuarantineNeedsConfirmation covers the reports of nodes that have not cut a workload off.
func TestQuarantineNeedsConfirmation(t *testing.T) {
	w := &identity.Workload{
		ID: "w", Namespace: "shop", Name: "web-1", Node: "b", Service: identity.Service{Namespace: "shop", Name: "web"}, Source: identity.SourceGossip,
	}
	none, err := state.NewPolicies(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s := &state.State{Policies: none, Modes: &state.Modes{}, View: &identity.View{Node: "a", Workloads: []*identity.Workload{w}}}
	s.Ordered = s.Ordered.Next([]state.QuarantineOrder{{QuarantineTarget: state.WorkloadTarget(w)}})
	with := func(orders bool, r state.Rules) state.Report {
		r.Mode = policy.Enforce
		return state.Report{Orders: orders, Workloads: map[string]state.Rules{"shop/web-1": r}}
	}

	for _, tt := range []struct {
		report     state.Report
		want       string
		persistent bool
	}{
		{with(true, state.Rules{Quarantine: "why"}), "", true},
		{with(false, state.Rules{Quarantine: "for an alert"}), "", true},
		{with(false, state.Rules{}), "earlier release", true},
		{with(true, state.Rules{}), "not applied its quarantine yet", false},
		{with(true, state.Rules{Quarantine: "no labels", AwaitsLabels: true}), "not applied its quarantine yet", false},
		{with(true, state.Rules{Quarantine: "why", Problem: "refused"}), "refused", true},
		{state.Report{Missing: "timeout"}, "no answer", false},
	} {
		got, persistent := whyNotCutOff(state.NewTable(s, map[string]state.Report{"b": tt.report}), w)
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") || persistent != tt.persistent {
			t.Errorf("%+v: got %q, %t, want %q, %t", tt.report, got, persistent, tt.want, tt.persistent)
		}
	}

	// Only v0.8.0 follows both an order and the request that records it.
	for release, c := range map[string]struct{ orders, skips bool }{"v0.7.0": {}, "v0.8.0": {true, false}, "v0.9.0": {true, true}} {
		report := with(c.orders, state.Rules{})
		report.SkipsOrdered = c.skips
		if got := followsBoth(state.NewTable(s, map[string]state.Report{"b": report}), w); got != (release == "v0.8.0") {
			t.Errorf("a node of %s follows both: %t", release, got)
		}
	}
}
