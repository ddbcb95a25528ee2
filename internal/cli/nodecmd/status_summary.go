package nodecmd

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// summary has the counts of the first line of the status.
type summary struct {
	Services   int `json:"services"` // that run, or are between runs
	Enforced   int `json:"enforced"`
	OpenAlerts int `json:"openAlerts"`
}

// summarize returns nil if the daemon does not have the facts, such as one of an earlier release.
func (a *app) summarize(ctx context.Context, s api.Status) *summary {
	if s.Protection == nil && s.Workloads > 0 {
		return nil
	}
	modes, err := a.RawClient().Modes(ctx)
	if err != nil {
		return nil
	}
	open, err := alertcmd.CountOpen(ctx, a.Env)
	if err != nil {
		return nil
	}

	// A running service counts as enforced only if its nodes have confirmed that.
	sum := summary{OpenAlerts: open}
	for _, m := range modes {
		runs := m.Protection.Status != ""
		isIdle := !runs && m.Life == string(directory.BetweenRuns)
		startsEnforced := m.Mode == policy.Enforce.String() && len(m.Isolated) > 0
		if runs || isIdle {
			sum.Services++
		}
		if m.Protection.Status == api.ProtectionEnforced || isIdle && startsEnforced {
			sum.Enforced++
		}
	}
	return &sum
}
