package dataplane

import (
	"context"
	"errors"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// CheckRules reads the rules of every workload from the kernel, however recently they were verified, and compares them
// with the desired ones. A difference raises an alert and is repaired. It omits workloads whose status has an error.
func (dp *Manager) CheckRules(ctx context.Context) (out []api.RuleProblem) {
	for _, w := range dp.all() {
		err := ctx.Err()
		if err == nil {
			err = dp.Verify(ctx, w)
		}
		if err == nil || errors.Is(err, ErrWithdrawn) || errors.Is(err, firewall.ErrGone) || w.Active().err != nil {
			continue
		}

		problem := api.RuleProblem{Node: dp.cfg.Node, Workload: w.String(), Reason: err.Error()}
		var drift *firewall.Drift
		problem.Differs = errors.As(err, &drift)
		if problem.Differs {
			problem.Reason = drift.What[0]
			tamperOwner{w}.Wake()
		}
		out = append(out, problem)
	}
	return out
}
