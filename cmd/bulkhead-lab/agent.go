package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// agent returns the internal command that `up` starts to run the lab.
func agent(flags *labFlags) *cobra.Command {
	return &cobra.Command{
		Use:    "agent",
		Short:  "Run the lab's listeners and probes",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flags.dir == "" {
				return errors.New("agent: want --dir")
			}
			return lab.RunAgent(cmd.Context(), flags.dir)
		},
	}
}
