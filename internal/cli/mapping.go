package cli

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/policytools/relocate"
)

// MapFlag adds the --map flag.
func MapFlag(cmd *cobra.Command, pairs *[]string) {
	cmd.Flags().StringSliceVar(pairs, "map", nil, "map a namespace or Compose project to another, as FROM=TO; may be repeated")
}

// Mapping returns the mapping of --map, or else the one from the input's only namespace or project to that of
// --namespace. It is empty if neither flag was given.
func (env *Env) Mapping(cmd *cobra.Command, pairs []string) (relocate.Map, error) {
	m, err := relocate.Parse(pairs)
	switch {
	case err != nil:
		return nil, Usage(cmd, "--map %v", err)
	case env.namespace == "":
	case len(m) > 0:
		return nil, Usage(cmd, "--map cannot be combined with --namespace")
	default:
		m[""] = env.namespace
	}
	return m, nil
}
