package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

func down(flags *labFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "down",
		Short: "Remove a lab: processes, namespaces, files",
		Long:  `Remove a lab's processes, namespaces and files. The command is idempotent and also removes incomplete labs.`,
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			name, err := flags.existing()
			if errors.Is(err, lab.ErrNoLab) {
				fmt.Fprintln(cmd.ErrOrStderr(), "no lab is up")
				return nil
			}
			if err != nil {
				return err
			}
			return lab.Down(name)
		},
	}
}
