package nodecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

func (a *app) adopt() *cobra.Command {
	var r api.AdoptRequest
	var yes bool
	cmd := a.Listing(&cobra.Command{
		Use:   "adopt [CONTAINER...]",
		Short: "List unprotected containers, or protect them without a restart",
		Long: `List unprotected containers, or protect them without a restart.

Without arguments, nothing is changed. The list shows why each container has no rules and which of its
open connections policy would close. Containers whose connections are all allowed are adopted
automatically within seconds. Containers on the host network cannot be protected.

CONTAINER is namespace/name or a container ID prefix.`,
		Example: `  bulkhead adopt
  bulkhead adopt shop/db-0
  bulkhead adopt --all`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Containers = args
			if r.All && len(args) > 0 {
				return cli.Usage(cmd, "--all cannot be combined with container names")
			}
			lists := !r.All && len(args) == 0
			if !lists && a.Watch {
				return cli.Usage(cmd, "--watch only applies to listing; omit it to adopt containers")
			}
			found, err := a.Client().Unprotected(cmd.Context())
			if err != nil {
				return err
			}
			if lists {
				return cli.PrintList(a.Env, found, found, func(u api.Unprotected) string { return u.Namespace + "/" + u.Name }, func() { a.listUnprotected(found) })
			}
			if ends := closedBy(found, r); len(ends) > 0 && !yes {
				if err := a.Confirm(fmt.Sprintf("This closes %s that policy denies: %s", cli.Plural(len(ends), "open connection", "open connections"), strings.Join(ends, ", "))); err != nil {
					return err
				}
			}
			done, err := a.Client().Adopt(cmd.Context(), r)
			if err != nil {
				return err
			}
			failed := a.PrintsText() && slices.ContainsFunc(done, func(u api.Unprotected) bool { return u.Error != "" })
			return cmp.Or(a.Print(done, func() { a.printAdopted(done) }), cli.ExitIf(failed, cli.ExitError))
		},
	})
	cmd.Flags().BoolVar(&r.All, "all", false, "adopt all containers that can be protected")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt before closing connections")
	return cmd
}

// closedBy lists the connections that an adoption would close.
func closedBy(found []api.Unprotected, r api.AdoptRequest) (ends []string) {
	for _, u := range found {
		named := slices.ContainsFunc(r.Containers, func(name string) bool {
			return name == u.Namespace+"/"+u.Name || strings.HasPrefix(u.ID, name)
		})
		if r.All || named {
			ends = append(ends, u.Ends...)
		}
	}
	return ends
}

func (a *app) listUnprotected(found []api.Unprotected) {
	if len(found) == 0 {
		fmt.Fprintln(a.Out, "all containers on this node have rules")
		return
	}
	var rows [][]string
	for _, u := range found {
		ends := fmt.Sprintf("%d of %d", len(u.Ends), u.Open)
		if len(u.Ends) > 0 {
			ends += ": " + strings.Join(u.Ends, ", ")
		}
		if u.HostNetwork {
			ends = ""
		}
		why := u.Reason
		if u.Waits != "" {
			why += "; " + u.Waits
		}
		rows = append(rows, []string{u.Namespace + "/" + u.Name, u.Service, u.Mode, cli.Age(u.Since), ends, why})
	}
	a.Table("CONTAINER SERVICE MODE AGE WOULD-END WHY", rows)
}

func (a *app) printAdopted(done []api.Unprotected) {
	for _, u := range done {
		if u.Error != "" {
			fmt.Fprintf(a.Out, "%s/%s: not adopted: %s; or restart it: %s\n", u.Namespace, u.Name, u.Error, u.Restart)
			continue
		}
		fmt.Fprintf(a.Out, "%s/%s: its rules are active (%s, mode %s)\n", u.Namespace, u.Name, u.Service, u.Mode)
	}
}

// maxNamed limits the containers that status names; `bulkhead adopt` lists all.
const maxNamed = 5

// printUnprotected prints the part of the status about containers without rules.
func (a *app) printUnprotected(list []api.Unprotected) {
	var host []string
	named := 0
	for _, u := range list {
		name := u.Namespace + "/" + u.Name
		if u.HostNetwork {
			host = append(host, name)
			continue
		}
		if named++; named <= maxNamed && u.Node != "" {
			fmt.Fprintf(a.Out, "no rules   %s on %s: %s; there, run bulkhead adopt %s, or restart it: %s\n", name, u.Node, u.Reason, name, u.Restart)
		} else if named <= maxNamed {
			fmt.Fprintf(a.Out, "no rules   %s: %s; bulkhead adopt %s, or restart it: %s\n", name, u.Reason, name, u.Restart)
		}
	}
	if named > maxNamed {
		fmt.Fprintf(a.Out, "no rules   %d more; see: bulkhead adopt\n", named-maxNamed)
	}
	if len(host) > 0 {
		fmt.Fprintf(a.Out, "host net   %s: on the host network, which is not filtered\n", count.List(host, maxNamed))
	}
}
