package cli

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/policytools/relocate"
)

// MapFlag adds the --map flag.
func MapFlag(cmd *cobra.Command, pairs *[]string) {
	cmd.Flags().StringSliceVar(pairs, "map", nil, "map a namespace or Compose project to another, as FROM=TO; may be repeated")
}

// Mapping returns how namespaces or projects of the input are renamed. pairs are the values of --map. With --namespace
// instead, the input's only namespace or project is mapped to that namespace. The result is empty without either flag.
func (env *Env) Mapping(cmd *cobra.Command, pairs []string) (relocate.Map, error) {
	m, err := relocate.Parse(pairs)
	switch {
	case err != nil:
		return nil, Usage(cmd, "--map %v", err)
	case env.namespace == "":
		return m, nil
	case len(m) > 0:
		return nil, Usage(cmd, "--map cannot be combined with --namespace")
	}
	m[""] = env.namespace // the empty key stands for the input's only namespace or project
	return m, nil
}
