package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// CheckRules returns the workloads whose rules in the kernel are not the desired ones.
func (q *Service) CheckRules(ctx context.Context) ([]api.RuleProblem, error) {
	out := []api.RuleProblem{}
	err := q.calls.ruleCheck.Scoped(ctx, struct{}{}, func(_ string, list []api.RuleProblem) { out = append(out, list...) })
	slices.SortFunc(out, func(a, b api.RuleProblem) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Workload, b.Workload))
	})
	return out, err
}

func (q *Service) localRuleCheck(ctx context.Context, _ struct{}) ([]api.RuleProblem, error) {
	ctx, cancel := context.WithTimeout(ctx, fanout.Deadline*3/4) // a partial result is better than none
	defer cancel()
	return q.Dataplane.CheckRules(ctx), nil
}
