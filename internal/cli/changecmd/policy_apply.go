package changecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *app) policyApply() *cobra.Command {
	var paths, pairs []string
	c := Change{removals: true}
	cmd := &cobra.Command{
		Use:   "apply (-f FILE | --map FROM=TO)",
		Short: "Apply policies atomically",
		Long: `Apply policies atomically: if one is invalid, none is applied.

The command asks for confirmation if the change would block recorded connections, leave an enforced
service unrestricted, end its enforcement, allow a call that you have denied, or remove policies.

With --confirm-within, the change is applied immediately and rolled back unless you confirm it in time, at
the prompt or with "bulkhead policy confirm". This protects you from a change that locks you out.

With --shadow, the policies are evaluated alongside the active ones but block nothing. Use
"bulkhead policy shadow" to see the results.

With --map, a renamed project or service gets the active policies of its former name, and only it gets the --mode.

As "kubectl bulkhead", the command writes Kubernetes objects with your credentials. A shadow is named NAME.shadow,
--prune only removes policies of the kinds and namespaces in the files, and an object that Argo CD, Flux or Helm
manages is not changed: the command prints a patch to commit and exits with 3.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.CheckMode(cmd, c.Request.Mode); err != nil {
				return err
			}
			if c.Request.Shadow && c.Request.Mode != "" {
				return cli.Usage(cmd, "--shadow cannot be combined with --mode")
			}
			var err error
			switch {
			case len(pairs) > 0 && (len(paths) > 0 || c.Request.Prune):
				err = cli.Usage(cmd, "--map reads the active policies, and takes no -f or --prune; to map files, use: bulkhead policy convert")
			case len(pairs) > 0:
				err = a.mapActive(cmd, pairs, &c.Request)
			default:
				if err = cli.NeedFiles(cmd, paths); err == nil {
					c.Request.Files, err = a.ReadPolicies(paths)
				}
			}
			if err == nil && !c.Request.Shadow && !c.Request.Prune { // pruning leaves only what the files have
				err = a.keepRestrictions(cmd.Context(), &c.Request)
			}
			if err != nil {
				return err
			}
			return a.run(cmd, &c)
		},
	}
	a.FilesFlag(cmd, &paths)
	cli.MapFlag(cmd, &pairs)
	cli.ModeFlag(cmd, &c.Request.Mode)
	c.Flags(cmd)
	cmd.Flags().BoolVar(&c.Request.Prune, "prune", false, "remove previously applied policies that are not in the files")
	cmd.Flags().BoolVar(&c.Request.Shadow, "shadow", false, "apply as shadow policies, which are evaluated but not enforced")
	return a.Refusable(cmd)
}

// mapActive fills a request with the active policies as --map turns them, and limits its mode to the targets.
func (a *app) mapActive(cmd *cobra.Command, pairs []string, r *api.ApplyRequest) error {
	mapping, err := a.Mapping(cmd, pairs)
	if err != nil {
		return err
	}

	// All policies are read, because a shared service needs a rule for the new name too.
	rows, err := a.RawClient().Policies(cmd.Context())
	if err != nil {
		return err
	}
	var active []policy.Policy
	for _, row := range rows {
		if row.Mode == "shadow" || row.Trial != "" {
			continue
		}
		p, err := policytext.Parse(row.YAML)
		if p == nil {
			return fmt.Errorf("%s %s/%s cannot be read: %w", row.Kind, row.Namespace, row.Name, err)
		}
		p.Namespace = row.Namespace
		active = append(active, *p)
	}

	mapped, notes, err := mapping.Policies(active)
	if err != nil {
		return fmt.Errorf("--map: %w", err)
	}
	a.warn(notes)
	for _, p := range mapped {
		text, err := policy.Marshal(p)
		if err != nil {
			return err
		}
		r.Files = append(r.Files, api.File{Name: p.Namespace + "-" + p.Name + ".yaml", Data: string(text)})
	}
	if r.Mode == "" {
		return nil
	}

	for _, to := range slices.Sorted(maps.Values(mapping)) {
		var services []string
		if strings.Contains(to, "/") {
			services, _, err = a.modeTargets(cmd.Context(), to, r.Mode)
		} else {
			services, err = a.KnownServicesIn(cmd.Context(), to)
		}
		if err != nil {
			return err
		}
		r.Services = append(r.Services, services...)
	}
	if len(r.Services) == 0 { // they are on the host network, and an empty list would mean the selected services
		r.Mode = ""
	}
	return nil
}
