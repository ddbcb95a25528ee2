package policycmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy/translate"
)

// engineReport describes how one engine handles the given policies.
type engineReport struct {
	Engine  string              `json:"engine"`
	Title   string              `json:"title"`
	Trouble []translate.Verdict `json:"trouble"`           // fields that it ignores, refuses or partly supports
	Unknown []translate.Field   `json:"unknown,omitempty"` // fields in use whose support is not known
}

func (a *app) policyEngines() *cobra.Command {
	var paths, only []string
	names := cli.Names(translate.Engines(), func(e translate.Engine) string { return e.Name })
	cmd := &cobra.Command{
		Use:   "engines -f FILE",
		Short: "Show which policy fields other engines ignore or reject",
		Long: `Show which fields of these policies other engines ignore, reject or partly support, with a source for each.
A field that is listed as unknown may or may not be supported.

Exit codes: 0 success, 1 an engine named with --engine ignores or rejects a field, 2 invalid usage or input.`,
		Example: "  bulkhead policy engines -f policies/ --engine cilium,calico",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			selected := names
			if len(only) > 0 {
				selected = only
			}
			for _, name := range selected {
				if !slices.Contains(names, name) {
					return cli.Usage(cmd, "--engine %q: want one of %s", name, strings.Join(names, ", "))
				}
			}
			uses, err := a.readUses(paths)
			if err != nil {
				return err
			}
			reports, unsupported := checkEngines(selected, uses)
			a.Sanitize(&reports)
			if err := a.Print(reports, func() { a.printEngines(reports) }); err != nil {
				return err
			}
			if unsupported > 0 && len(only) > 0 {
				return fmt.Errorf("policy engines: %s ignored or refused",
					cli.Plural(unsupported, "use of a field is", "uses of fields are"))
			}
			return nil
		},
	}
	a.RequiredFilesFlag(cmd, &paths)
	cmd.Flags().StringSliceVar(&only, "engine", nil, "only these engines: "+strings.Join(names, ", "))
	cli.Complete(cmd, "engine", names...)
	return cmd
}

// readUses returns the fields that the policies in the files use.
func (a *app) readUses(paths []string) ([]translate.Use, error) {
	input, err := a.readOffline(paths)
	if err != nil {
		return nil, err
	}
	if err := needPolicies(input, paths); err != nil {
		a.Warn("%v", err)
	}
	var uses []translate.Use
	for _, p := range slices.Concat(input.Set.Policies(), input.Set.Shadows()) {
		uses = append(uses, translate.Uses(p)...)
	}
	return uses, nil
}

// checkEngines returns a report for each engine, and counts the fields that are ignored or refused.
func checkEngines(names []string, uses []translate.Use) (reports []engineReport, unsupported int) {
	for _, name := range names {
		e, _ := translate.FindEngine(name)
		r := engineReport{Engine: e.Name, Title: e.Title, Trouble: []translate.Verdict{}}
		trouble, unknown := e.Ask(uses)
		r.Trouble = append(r.Trouble, trouble...)
		r.Unknown = unknown
		for _, v := range trouble {
			if v.State == translate.Ignored || v.State == translate.Refused {
				unsupported++
			}
		}
		reports = append(reports, r)
	}
	return reports, unsupported
}

func (a *app) printEngines(reports []engineReport) {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}
		fmt.Fprintf(a.Out, "%s (%s)\n", r.Title, r.Engine)
		for _, v := range r.Trouble {
			state := string(v.State)
			if vs := v.Versions(); vs != "" {
				state += ", " + vs
			}
			fmt.Fprintf(a.Out, "  %s: %s: %s: %s\n    as of %s: %s <%s>\n",
				cmp.Or(v.Place, v.Use.Policy), v.Field, state, v.Note, v.AsOf, v.Title, v.Source)
		}
		switch {
		case len(r.Unknown) > 0:
			names := make([]string, len(r.Unknown))
			for j, f := range r.Unknown {
				names[j] = string(f)
			}
			fmt.Fprintf(a.Out, "  unknown: %s\n", strings.Join(names, ", "))
		case len(r.Trouble) == 0:
			fmt.Fprintln(a.Out, "  nothing is known to be ignored or refused")
		}
	}
}
