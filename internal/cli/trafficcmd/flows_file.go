package trafficcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) flowsExport() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export learned calls for use in another cluster",
		Long: `Export learned calls for use in another cluster, for example to learn in staging and enforce in production.

The file has one JSON object per line. It contains the calls between services and their review state, not
individual connections.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, err := cli.FromNodes(cmd.Context(), a.Env, a.Client().ExportEdges)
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
	cmd.Flags().StringVar(&file, "out", "", "output file (default: stdout)")
	return cmd
}

// maxImport is the largest request that a daemon accepts, in bytes.
const maxImport = 64 << 20

func (a *app) flowsImport() *cobra.Command {
	var pairs []string
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Import calls that another cluster or environment learned",
		Long: `Import calls that another cluster or environment learned. Use - to read stdin. The import is atomic, and importing
the same file again has no effect.

--map imports only the calls of a namespace or Compose project, for another that need not run yet. Its calls from
and to shared services count as accepted. If the file has only one, --namespace names the target.`,
		Example: "  bulkhead flows import staging.jsonl && bulkhead policy generate\n" +
			"  bulkhead flows export | bulkhead flows import - --map staging=production",
		Args: cli.ArgCount("FILE", 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := a.Mapping(cmd, pairs)
			if err != nil {
				return err
			}
			data, err := a.ReadInput(args[0], maxImport)
			if errors.As(err, new(*fs.PathError)) {
				return fmt.Errorf("import flows: %w", err)
			}
			if err != nil {
				return cli.BadInput(fmt.Errorf("import flows: %w", err))
			}
			request := api.ImportRequest{Name: args[0], Data: string(data)}
			if len(names) > 0 {
				request.Map = (*map[string]string)(&names)
			}
			r, err := a.Client().ImportEdges(cmd.Context(), request)
			if err != nil {
				return err
			}
			return a.Print(r, func() { a.printImport(r) })
		},
	}
	cli.MapFlag(cmd, &pairs)
	return cmd
}

func (a *app) printImport(r api.ImportResult) {
	fmt.Fprintf(a.Out, "%s from node %s, %d of them new\n", cli.Plural(r.Edges, "call", "calls"), quote.Text(r.Node), r.New)
	if r.Refused > 0 {
		fmt.Fprintf(a.Out, "skipped %s: a service has reached its call limit\n", cli.Plural(r.Refused, "call", "calls"))
	}
	if r.Mapped == nil {
		return
	}
	for _, note := range r.Mapped.Notes {
		fmt.Fprintf(a.Out, "note: %s\n", note)
	}
	if len(r.Mapped.Shared) > 0 {
		fmt.Fprintf(a.Out, "next: %s\n", command.Protect(a.ShowAll(r.Mapped.Shared)...))
	}
	for _, target := range r.Mapped.Targets {
		fmt.Fprintf(a.Out, "next: %s\n", command.Protect().In(target).Option("--accept", "start,traffic"))
	}
}
