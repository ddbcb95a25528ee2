package ruleset_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestGroupsReplaceElements(t *testing.T) {
	large, small := sample.Crowd(ruleset.MinGroupSize), sample.Crowd(ruleset.MinGroupSize-1)
	for name, c := range map[string]struct {
		sides            policy.Sides
		groups, elements int
	}{
		"two ports":       {sample.Ingress(sample.Permit(sample.WebAndDNS, large...)...), 2, len(large) + 2*2},
		"both directions": {sample.Both(sample.Egress(sample.Permit(sample.AllPorts, large...)...), sample.Ingress(sample.Permit(sample.AllPorts, large...)...)), 2, len(large)},
		"mixed":           {sample.Both(sample.Egress(sample.Permit(sample.AllPorts, large...)...), sample.Ingress(sample.Permit(sample.WithHTTPS, large...)...)), 2, len(large) + 2*3},
		"ranges":          {sample.Ingress(sample.Permit(sample.PortRanges, large...)...), 2, len(large) + 2*2},
		"ICMP":            {sample.Ingress(sample.Permit(sample.WithPing[:2], large...)...), 2, len(large) + 2},
		"one port":        {sample.Ingress(sample.Permit(sample.WebAndDNS[:1], large...)...), 0, len(large)},
		"few peers":       {sample.Ingress(sample.Permit(sample.WebAndDNS, small...)...), 0, 2 * len(small)},
	} {
		table := ruleset.Compile(ruleset.Spec{Mode: policy.Enforce, Sides: c.sides}).Tables[0]
		elements := 0
		for _, s := range table.Sets {
			elements += len(s.Elements())
		}
		if groups := len(ruleset.GroupsIn(table)); groups != c.groups || elements != c.elements {
			t.Errorf("%s: %d groups and %d elements, want %d and %d", name, groups, elements, c.groups, c.elements)
		}
	}
}

// A change of policy must not write the members of a new group as single elements, not even for a moment.
func TestNewGroupTakesNoElements(t *testing.T) {
	compile := func(permissions []policy.Entry, peers int) *ruleset.Ruleset {
		return ruleset.Compile(ruleset.Spec{Mode: policy.Enforce, Sides: sample.Ingress(sample.Permit(permissions, sample.Crowd(peers)...)...)})
	}
	for name, active := range map[string]*ruleset.Ruleset{"no group": compile(sample.WebAndDNS, 1), "another group": compile(sample.WebAndDNS, ruleset.MinGroupSize)} {
		steps, _ := ruleset.StepsTo(active, compile(sample.PortRanges, ruleset.MinGroupSize))
		for i, step := range steps {
			if n := len(step.Tables[0].Set("ingress4_nets").Elements()); n > 0 {
				t.Errorf("%s: step %d has %d intervals", name, i, n)
			}
		}
	}
}
