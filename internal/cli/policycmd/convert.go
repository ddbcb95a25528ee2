package policycmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/translate"
)

// converted is what `policy convert -o json` prints.
type converted struct {
	Policies []string         `json:"policies"` // YAML, one document each
	Lost     []translate.Loss `json:"lost"`
}

func (a *app) policyConvert() *cobra.Command {
	var paths []string
	var to string
	names := slices.Sorted(maps.Keys(translate.Targets))
	cmd := &cobra.Command{
		Use:   "convert -f FILE --to KIND",
		Short: "Convert policies to another kind and report unsupported fields",
		Long: `Convert policies to another kind: native (bulkhead.dev/v1alpha1 Policy), networkpolicy
(networking.k8s.io/v1) or clusternetworkpolicy (policy.networking.k8s.io/v1alpha2, also from
AdminNetworkPolicy and BaselineAdminNetworkPolicy). The YAML is written to stdout. Each field that cannot
be converted is reported on stderr with its position, the reason and the closest equivalent.

Exit codes: 0 exact conversion, 1 lossy conversion, 2 invalid usage or input.`,
		Example: "  bulkhead policy convert -f policies/ --to networkpolicy > networkpolicies.yaml",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.NeedFiles(cmd, paths); err != nil {
				return err
			}
			kind, ok := translate.Targets[to]
			if !ok {
				return cli.Usage(cmd, "--to %q: want one of %s", to, strings.Join(names, ", "))
			}
			off, err := a.readOffline(paths)
			if err != nil {
				return err
			}
			if err := needPolicies(off, paths); err != nil {
				a.Warn("%v", err)
			}
			var out []policy.Policy
			lost := []translate.Loss{}
			for _, p := range slices.Concat(off.Set.Policies(), off.Set.Shadows()) {
				r := translate.Convert(p, kind)
				out = append(out, r.Policies...)
				lost = append(lost, r.Losses...)
			}
			if err := a.printConverted(out, lost); err != nil {
				return err
			}
			if len(lost) > 0 {
				return fmt.Errorf("policy convert: %s cannot be expressed in a %s", cli.Plural(len(lost), "thing", "things"), kind)
			}
			return nil
		},
	}
	a.FilesFlag(cmd, &paths)
	cmd.Flags().StringVar(&to, "to", "", strings.Join(names, ", "))
	cli.Complete(cmd, "to", names...)
	return cmd
}

func (a *app) printConverted(out []policy.Policy, lost []translate.Loss) error {
	c := converted{Policies: []string{}, Lost: lost}
	for _, p := range out {
		text, err := policy.Marshal(p)
		if err != nil {
			return err
		}
		c.Policies = append(c.Policies, string(text))
	}
	if a.Output != "table" {
		return a.Print(c, nil)
	}
	for _, l := range lost {
		fmt.Fprintln(a.Err, l)
	}
	_, err := fmt.Fprint(a.Out, strings.Join(c.Policies, "---\n"))
	return err
}
