package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// TestListings: every command that lists can be watched, and prints names for other commands.
func TestListings(t *testing.T) {
	var walk func(*cobra.Command)
	found := 0
	walk = func(cmd *cobra.Command) {
		lists := strings.HasPrefix(cmd.Short, "List ")
		if lists {
			found++
		}
		if has := cmd.Flags().Lookup("watch") != nil && strings.Contains(cmd.Annotations["output"], "name"); lists && !has {
			t.Errorf("%s lists, and has no --watch or no -o name", cmd.CommandPath())
		}
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk((&app{&cli.Env{}}).root())
	if found < 9 {
		t.Errorf("%d commands list", found)
	}
}
