package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/quote"
)

func (a *app) flowsExport() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export learned edges to a file, for another cluster",
		Long: `Write what was learned to a file, for another cluster: learn in staging, enforce in production.

It has one JSON object a line: edges between services, not single connections, with what is held and what
you decided.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, err := a.Client().ExportEdges(cmd.Context())
			if err != nil {
				return err
			}
			if file == "" {
				_, err = io.WriteString(a.Out, text)
				return err
			}
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				return fmt.Errorf("export flows: %w", err)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&file, "out", "", "the file; without, standard output")
	return cmd
}

func (a *app) flowsImport() *cobra.Command {
	return &cobra.Command{
		Use:     "import FILE",
		Short:   "Import edges that another cluster learned",
		Long:    "Add what another cluster learned: all of the file (- is standard input), or nothing. Importing it again changes nothing.",
		Example: "  bulkhead flows import staging.jsonl && bulkhead policy generate",
		Args:    cli.ExactArgs(1, "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var data []byte
			var err error
			if args[0] == "-" {
				data, err = io.ReadAll(a.In)
			} else {
				data, err = os.ReadFile(args[0])
			}
			if err != nil {
				return fmt.Errorf("import flows: %w", err)
			}
			r, err := a.Client().ImportEdges(cmd.Context(), api.ImportRequest{Name: args[0], Data: string(data)})
			if err != nil {
				return err
			}
			return a.Print(r, func() error {
				fmt.Fprintf(a.Out, "%s from node %s, %d of them new\n", cli.Plural(r.Edges, "edge", "edges"), quote.Text(r.Node), r.New)
				if r.Refused > 0 {
					fmt.Fprintf(a.Out, "no room for %s: a service has too many\n", cli.Plural(r.Refused, "edge", "edges"))
				}
				return nil
			})
		},
	}
}
