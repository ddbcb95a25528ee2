package changecmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) policyDelete() *cobra.Command {
	var paths []string
	c := Change{Request: api.ApplyRequest{Do: api.DoDelete}}
	cmd := &cobra.Command{
		Use:   "delete NAME... | -f FILE",
		Short: "Delete policies atomically",
		Long: `Delete the named policies, or those in the given files, atomically. A workload that no other policy selects
becomes unrestricted.

Deleting a policy also deletes its shadow; --shadow deletes only the shadow. The command shows the effect
on recorded connections and asks for confirmation. Without a terminal, --yes is required.`,
		ValidArgsFunction: a.OneOf(a.PolicyNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && len(paths) == 0 {
				return cli.Usage(cmd, "%s: no policy named, want [KIND/][NAMESPACE/]NAME or -f FILE", cmd.CommandPath())
			}
			var err error
			if len(paths) > 0 {
				if c.Request.Files, err = a.ReadPolicies(paths); err != nil {
					return err
				}
			}
			if len(args) > 0 {
				if err := a.addDeletions(cmd, args, &c.Request); err != nil {
					return err
				}
			}
			c.removals = !c.Request.Shadow // a shadow denies nothing, so nothing is lost
			return a.run(cmd, &c)
		},
	}
	a.FilesFlag(cmd, &paths)
	c.Flags(cmd)
	cmd.Flags().BoolVar(&c.Request.Shadow, "shadow", false, "delete only shadow policies")
	return cmd
}

// addDeletions adds the policies that some arguments name to a request. SERVICE-lookups may also name the list in the
// own policy of a service.
func (a *app) addDeletions(cmd *cobra.Command, args []string, r *api.ApplyRequest) error {
	all, err := a.Client().Policies(cmd.Context())
	if err != nil {
		return err
	}
	var names []string
	var owners []restricted
	for _, arg := range args {
		arg = a.storedListName(cmd.Context(), all, arg)
		if owner, _ := findList(all, arg); owner != nil && !r.Shadow && len(r.Files) == 0 {
			owners = append(owners, *owner)
		} else {
			names = append(names, arg)
		}
	}

	if r.Names, err = a.named(cmd, names, r.Shadow); err != nil || len(owners) == 0 {
		return err
	}
	return deleteLists(r, all, owners)
}

// named resolves the arguments to full policy names before anything is deleted.
func (a *app) named(cmd *cobra.Command, args []string, shadows bool) ([]api.PolicyName, error) {
	all, err := a.Client().Policies(cmd.Context())
	if err != nil {
		return nil, err
	}
	if shadows {
		all = cli.OnlyShadows(all)
	}
	var names []api.PolicyName
	for _, arg := range args {
		p, err := a.findPolicy(cmd.Context(), all, arg)
		if err != nil {
			return nil, err
		}
		names = append(names, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
	}
	return names, nil
}
