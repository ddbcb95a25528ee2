package nodecmd

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// printSummary prints how many services are enforced, and how many alerts are open. It returns false if the daemon does
// not tell, such as one of an earlier release.
func (a *app) printSummary(ctx context.Context, s api.Status) bool {
	modes, err := a.RawClient().Modes(ctx)
	if err != nil || s.Protection == nil && s.Workloads > 0 {
		return false
	}
	open, err := alertcmd.CountOpen(ctx, a.Env)
	if err != nil {
		return false
	}

	alerts := terminal.Textf("There are no alerts.")
	if open > 0 {
		alerts = terminal.Textf("%s: %s", cli.Plural(open, "alert is open", "alerts are open"), command.Alerts().Flag("-A"))
	}
	a.Stdout().Prose("%s %s", enforcedText(modes), alerts)

	list := terminal.Verbatim("bulkhead workloads -A")
	if n := s.Protection[api.ProtectionUnconfirmed]; n > 0 {
		a.Stdout().Warning("warning    ", "the rules of %s are not confirmed; see: %s", cli.Plural(n, "pod", "pods"), list)
	}
	if n := s.Protection[api.ProtectionNone]; n > 0 {
		a.Stdout().Warning("warning    ", "%s no rules; see: %s", cli.Plural(n, "pod has", "pods have"), list)
	}
	return true
}

// enforcedText counts a running service as enforced only if its nodes have confirmed that.
func enforcedText(modes []api.ServiceMode) string {
	var enforced, all int
	for _, m := range modes {
		idle := m.Protection.Status == "" && m.Life == string(directory.BetweenRuns)
		if idle || m.Protection.Status != "" {
			all++
		}
		if m.Protection.Status == api.ProtectionEnforced || idle && m.Mode == policy.Enforce.String() && len(m.Isolated) > 0 {
			enforced++
		}
	}

	switch {
	case all == 0:
		return "No service is running."
	case enforced == 0:
		return "No service is enforced."
	case enforced == all && all > 1:
		return fmt.Sprintf("All %d services are enforced.", all)
	}
	return fmt.Sprintf("%d of %s enforced.", enforced, cli.Plural(all, "service is", "services are"))
}
