package changecmd

import (
	"context"
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// refusePrograms revokes "allow ID change:programs". It also takes the name of the service, because the alert expires.
func (a *app) refusePrograms(cmd *cobra.Command, d *decision, name string) error {
	if d.out != "" {
		return cli.Usage(cmd, "%s is no part of a policy; omit --out", program.Subject)
	}
	service, err := a.clientNamed(cmd.Context(), name)
	if err != nil {
		return err
	}

	r := api.ReviewRequest{Decision: program.Refuse, Client: service}
	if !d.DryRun {
		if _, err := a.RawClient().Decide(cmd.Context(), r); err != nil {
			return err
		}
	}
	return cli.Render(a.Env, RefusedPrograms{r, d.DryRun}, PrintRefusedPrograms)
}

// RefusedPrograms is the result of "deny SERVICE change:programs".
type RefusedPrograms struct {
	api.ReviewRequest
	DryRun bool `json:"dryRun,omitempty"`
}

// PrintRefusedPrograms prints that result.
func PrintRefusedPrograms(v cli.View, r RefusedPrograms) {
	if r.DryRun {
		v.Prose("Nothing was changed (dry run).")
		return
	}
	v.Prose("Programs that were not in the image of %s now raise high alerts.", v.Name(r.Client))
}

// clientNamed returns the client of the alert with an ID, or else the service with that name.
func (a *app) clientNamed(ctx context.Context, name string) (string, error) {
	if alertID.MatchString(name) {
		list, err := a.RawClient().Alerts(ctx, "", 0)
		if err != nil {
			return "", err
		}
		for _, raw := range list {
			if found := new(alert.Alert); json.Unmarshal(raw, found) == nil && found.ID == name {
				return found.Client.Service, nil
			}
		}
	}

	m, err := a.FindServices(ctx, name)
	if err != nil {
		return "", err
	}
	entry, err := m.One()
	if err != nil {
		return "", err
	}
	return entry.Service.String(), nil
}
