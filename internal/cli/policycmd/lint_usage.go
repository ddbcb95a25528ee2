package policycmd

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// usedRules tells when rules were last used, for the check of idle rules.
func usedRules(all []api.Policy) func(*policy.Policy, policy.Direction, int) lint.Use {
	of := map[policy.Key]api.Policy{}
	for _, p := range all {
		if p.Stats != nil {
			of[policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}] = p
		}
	}
	return func(p *policy.Policy, d policy.Direction, i int) lint.Use {
		held, known := of[p.Key()]
		if !known || strings.TrimSpace(held.YAML) != strings.TrimSpace(p.Text) {
			return lint.Use{} // not active, or with another text: nobody counted
		}
		for _, r := range held.Stats.Rules {
			if r.Direction != d.String() || r.Index != i {
				continue
			}
			use := lint.Use{Counted: held.Stats.Since}
			if r.Last != nil {
				use.Last = *r.Last
			}
			return use
		}
		return lint.Use{}
	}
}

// activePolicies reads the active policies from what the daemon tells of them.
func activePolicies(all []api.Policy) (*policy.Set, error) {
	var list []policy.Policy
	for _, p := range all {
		if p.Mode == policy.ModeShadow {
			continue
		}
		read, err := policy.Parse(p.Kind+"/"+cli.PolicyName(p), []byte(p.YAML))
		if err != nil {
			return nil, err
		}
		list = append(list, read...)
	}
	return policy.NewSet(list...)
}
