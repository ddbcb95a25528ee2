package changecmd

import (
	"cmp"
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// confirmWait is how long a change that awaits no node lets them confirm its losses before it names those that have not.
const confirmWait = 2 * time.Second

// markUnconfirmed states, for each loss of an applied effect, whether the nodes of its service may still let the calls pass.
// It reports whether they have confirmed all losses within a time. e may be nil.
func (a *app) markUnconfirmed(ctx context.Context, e *api.Effect, within time.Duration) (confirmed bool) {
	losses := map[string][]*api.PermissionChange{} // by service
	for i, c := range cmp.Or(e, &api.Effect{}).Changes {
		if c.Loses != "" && c.NotBlocked == "" {
			service := cmp.Or(c.Subject, c.Service)
			losses[service] = append(losses[service], &e.Changes[i])
		}
	}
	if len(losses) == 0 {
		return true
	}

	const poll = 50 * time.Millisecond
	for deadline := time.Now().Add(within); ; {
		modes, _ := a.RawClient().Modes(ctx) // the change itself succeeded
		confirmed = true
		for _, m := range modes {
			why := ""
			switch m.Protection.Status {
			case api.ProtectionUnconfirmed:
				why = "they may still pass: " + m.Protection.Reason
				confirmed = confirmed && len(losses[m.Service]) == 0
			case api.ProtectionNone:
				why = "they still pass: " + m.Protection.Reason
			}
			for _, c := range losses[m.Service] {
				c.NotBlocked = why
			}
		}
		if confirmed || time.Now().After(deadline) || !cli.Sleep(ctx, poll) {
			return confirmed
		}
	}
}
