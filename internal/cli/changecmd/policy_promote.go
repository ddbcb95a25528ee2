package changecmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

func (a *app) policyPromote() *cobra.Command {
	c := Change{Request: api.ApplyRequest{Do: api.DoPromote}}
	cmd := &cobra.Command{
		Use:   "promote NAME...",
		Short: "Activate shadow policies that have enough evidence",
		Long: `Activate shadow policies that have enough evidence. A shadow is ready when:

  - it would allow at least promoteConnections connections (default 1000)
  - it would deny no observed connection
  - it is at least promoteAge old (default 1 hour)
  - each selected service has been observed both starting and running for more than a minute

Otherwise the command reports the unmet conditions. With --after N, the shadow is promoted automatically
once it is ready, with N as the connection threshold, unless this command would then ask for confirmation.
With --now, it is promoted without these checks.`,
		ValidArgsFunction: a.OneOf(a.ShadowNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && isKind(args[0]) { // KIND NAME instead of KIND/NAME
				args = []string{args[0] + "/" + args[1]}
			}
			if len(args) == 0 {
				return cli.Usage(cmd, "%s: no shadow named, want [KIND/][NAMESPACE/]NAME", cmd.CommandPath())
			}
			if c.Request.Now && c.Request.After > 0 {
				return cli.Usage(cmd, "--after cannot be combined with --now")
			}
			var err error
			if c.Request.Names, err = a.named(cmd, args, true); err != nil {
				return err
			}
			switch {
			case c.Request.After > 0 && c.DryRun:
				c.Request = immediately(c.Request)
			case c.Request.After > 0:
				return a.schedulePromotion(cmd, c.Request)
			}
			return a.run(cmd, &c)
		},
	}
	c.Flags(cmd)
	cmd.Flags().Uint64Var(&c.Request.After, "after", 0, "promote automatically once N connections would pass and none would be denied")
	cmd.Flags().BoolVar(&c.Request.Now, "now", false, "promote without checking the evidence")
	return cmd
}

// isKind reports whether an argument looks like the kind of a policy.
func isKind(arg string) bool {
	return !strings.Contains(arg, "/") && strings.HasSuffix(strings.ToLower(arg), "policy")
}

// immediately returns the request for the change that a scheduled promotion will make.
func immediately(req api.ApplyRequest) api.ApplyRequest {
	req.After, req.Now = 0, true
	return req
}

// schedulePromotion has the daemon promote shadows once there is enough evidence. It asks nothing, because the daemon
// waits as long as the promotion has an unintended consequence.
func (a *app) schedulePromotion(cmd *cobra.Command, req api.ApplyRequest) error {
	p, err := a.Client().Preview(cmd.Context(), immediately(req))
	if err != nil {
		return err
	}
	r, err := a.Client().Apply(cmd.Context(), req)
	if err != nil {
		return err
	}
	if unintended := impact.Unintended(req, p); len(unintended) > 0 {
		const maxListed = 5
		r.Missing = append(r.Missing, "it waits as long as it would "+impact.Enumerate(unintended, a.Show, maxListed))
	}
	return a.Print(r, func() {
		for _, n := range req.Names {
			name := strings.TrimPrefix(n.Namespace+"/"+n.Name, "/")
			a.Stdout().Item("armed    ", "%s %s: will be promoted once %s would pass and none would be denied",
				n.Kind, name, count.Of(req.After, "connection", "connections"))
		}
		for _, m := range r.Missing {
			a.Stdout().Item("missing  ", "%s", m)
		}
	})
}
