package doctorcmd

import (
	"context"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestWaitsOnlyForFirstRules(t *testing.T) {
	for _, pending := range []bool{true, false} {
		degraded := []api.Workload{{Namespace: "shop", Name: "db", Error: "no rules", Pending: pending}}
		status := func(context.Context) (api.Status, error) {
			s := api.Status{Nodes: []api.NodeStatus{{Node: "n1", Workloads: 1, Degraded: degraded}}}
			degraded = nil
			return s, nil
		}

		var d doctor
		d.settledDaemon(t.Context(), nil, status)
		if failed := slices.ContainsFunc(d.findings, func(f finding) bool { return f.State == checkFail }); failed == pending {
			t.Errorf("pending %t: got %+v, want failed=%t", pending, d.findings, !pending)
		}
	}
}
