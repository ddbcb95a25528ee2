package policycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

type usageFunc = func(*policy.Policy, policy.Direction, int) lint.Use

// usage returns the use of rules. The permanent Allow rules of a cluster are assessed as for "protect --prune". Other rules,
// single nodes and older daemons have only their counters.
func (a *app) usage(ctx context.Context, all []api.Policy, idle time.Duration) (usageFunc, error) {
	counted := usedRules(all, a.Node)
	if a.Node != "" {
		return counted, nil
	}
	request := api.ExposureRequest{Policies: true, Idle: cmp.Or(idle, threshold.DefaultIdle).String()}
	x, err := a.Client().Exposure(ctx, request)
	switch {
	case api.HasCode(err, api.NotFound) || api.HasCode(err, api.Denied):
		return counted, nil
	case err != nil:
		return nil, err
	case len(x.Incomplete) > 0:
		a.Warn("unused Allow rules were not checked: %s", strings.Join(x.Incomplete, "; "))
	}
	parts := map[policy.Key][]api.ExcessPart{}
	for _, p := range x.Policies {
		parts[policy.Key(p.PolicyName)] = p.Parts
	}

	return func(p *policy.Policy, d policy.Direction, i int) lint.Use {
		use := counted(p, d, i)
		if r := p.Rules(d)[i]; use.Counted.IsZero() || r.Action != policy.ActionAllow || !r.Expires.IsZero() {
			return use
		}
		unused := slices.DeleteFunc(slices.Clone(parts[p.Key()]), func(x api.ExcessPart) bool {
			return x.Direction != d.String() || x.Rule != i || x.UnusedSince == nil
		})
		return useOfParts(unused, use.Counted)
	}, nil
}

// useOfParts describes the unused parts of one rule.
func useOfParts(unused []api.ExcessPart, counted time.Time) (use lint.Use) {
	for _, x := range unused {
		use.Counted = counted
		if x.UnusedSince.After(counted) {
			use.Last = ordered.Later(use.Last, *x.UnusedSince)
		}
		if len(unused) < x.Parts {
			use.Part = strings.TrimPrefix(use.Part+" and "+x.Text, " and ")
		}
	}
	return use
}

// usedRules returns a function that reports when a rule was last used, for the check of idle rules.
func usedRules(all []api.Policy, node string) usageFunc {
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
