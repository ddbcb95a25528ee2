package main

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) workloads() *cobra.Command {
	var service string
	cmd := a.Listing(&cobra.Command{
		Use:   "workloads",
		Short: "List workloads with their service, mode, addresses and protection",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := a.Client().Workloads(cmd.Context())
			if err != nil {
				return err
			}
			selected, err := a.selectServices(cmd.Context(), service)
			if err != nil {
				return err
			}
			kept := all[:0]
			for _, w := range all {
				if selected.matches(w.Service) {
					kept = append(kept, w)
				}
			}
			return cli.PrintList(a.Env, kept, kept, func(w api.Workload) string { return w.Namespace + "/" + w.Name }, func() error {
				var rows [][]string
				for _, w := range kept {
					guard, entries, since := "no", strconv.Itoa(w.Entries), cli.Age(w.Since)
					if w.Unguarded != "" {
						guard += ": " + w.Unguarded
					}
					if w.Guarded {
						guard = "yes"
					}
					if !w.Local {
						guard, entries, since = "remote", "", "" // its own node knows
					}
					problem := w.Error
					if problem == "" && (w.Protection.Status == api.ProtectionUnconfirmed || w.Protection.Status == api.ProtectionNone) {
						problem = w.Protection.Reason
					}
					rows = append(rows, []string{w.Namespace + "/" + w.Name, w.Service, w.Mode, strings.Join(w.Isolated, ","),
						entries, guard, strings.Join(w.Addrs, ","), since, w.Protection.Status, problem})
				}
				return a.Table("WORKLOAD SERVICE MODE ISOLATED ENTRIES GUARD ADDRESSES AGE PROTECTION ERROR", rows)
			})
		},
	})
	cmd.Flags().StringVar(&service, "service", "", "only workloads of this service")
	a.completeServices(cmd, "service")
	return cmd
}
