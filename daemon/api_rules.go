package daemon

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// CheckRules returns the workloads whose rules in the kernel are not the desired ones.
func (d *Daemon) CheckRules(ctx context.Context) ([]api.RuleProblem, error) {
	return d.node.Query.CheckRules(ctx)
}
