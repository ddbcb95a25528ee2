package desired

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Collectors returns the metrics of the component.
func (st *State) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		st.changes,
		telemetry.Fill("policies", func() float64 {
			p := st.Snapshot().Policies
			return float64(p.Set.Len()+len(p.Full.Shadows())) / state.MaxPolicies
		}),
		telemetry.Gauge("bulkhead_policies", "Policies that are active (enforce) or only evaluated (shadow).",
			st.readPolicies, "mode"),
		telemetry.Gauge("bulkhead_emergency_switch",
			"1 while the emergency switch (bulkhead mode --all learn) overrides the declared modes; otherwise 0.",
			telemetry.Single(func() float64 { return telemetry.Bool(st.Snapshot().Emergency()) })),
		telemetry.Gauge("bulkhead_policy_generation", "Number of this node's latest change of policies and modes.",
			telemetry.Single(func() uint64 { return st.Snapshot().Generation })),
	}
}

func (st *State) readPolicies(out telemetry.Emit) {
	rules := st.Snapshot().Policies
	out(float64(rules.Set.Len()), policy.ModeEnforce)
	out(float64(len(rules.Full.Shadows())), policy.ModeShadow)
}
