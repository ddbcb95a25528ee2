package policycmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// usedRules returns a function that reports when a rule was last used, for the check of idle rules.
func usedRules(all []api.Policy, node string) func(*policy.Policy, policy.Direction, int) lint.Use {
	counted := map[policy.Key]api.Policy{}
	for _, p := range all {
		if p.Stats != nil && len(p.Stats.Uncounted) == 0 {
			counted[policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}] = p
		}
	}
	return func(p *policy.Policy, d policy.Direction, i int) lint.Use {
		active, known := counted[p.Key()]
		if !known || strings.TrimSpace(active.YAML) != strings.TrimSpace(p.Text) {
			return lint.Use{} // the policy is not active, or has another text, so its rules were not counted
		}
		for _, r := range active.Stats.Rules {
			if r.Direction != d.String() || r.Index != i {
				continue
			}
			use := lint.Use{Counted: active.Stats.Since, Node: node}
			if r.Last != nil {
				use.Last = *r.Last
			}
			return use
		}
		return lint.Use{}
	}
}

// uncounted returns an error if the counts of a node are missing, because a rule may be in use there.
func uncounted(all []api.Policy, coverage api.Coverage) error {
	if nodes := coverage.Gaps(); len(nodes) > 0 {
		return fmt.Errorf("policy lint: unused rules were not checked, because %s did not answer", cli.NodeNames(nodes))
	}
	if coverage.Answered == 0 {
		return errors.New("policy lint: unused rules were not checked, because that needs access to the daemons")
	}
	for _, p := range all {
		if p.Stats != nil && len(p.Stats.Uncounted) > 0 {
			return fmt.Errorf("policy lint: %s %s was not checked for unused rules, because this version is not active on %s",
				p.Kind, cli.PolicyName(p), cli.NodeNames(p.Stats.Uncounted))
		}
	}
	return nil
}
