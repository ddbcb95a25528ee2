package main

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// onlyHelp are the commands that print their help.
var onlyHelp = []string{"bulkhead", "bulkhead cluster", "bulkhead cluster keys", "bulkhead policy"}

func TestEveryCommandWarnsOfIgnoredFlags(t *testing.T) {
	root := (&app{cli.NewEnv(nil, io.Discard, io.Discard)}).root()
	groups := map[string]flagGroups{}
	for _, f := range globalFlags {
		groups[f.name] = f.group
	}
	checked := 0
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, child := range cmd.Commands() {
			visit(child)
		}
		if cmd.Hidden || !cmd.Runnable() || slices.Contains(onlyHelp, cmd.CommandPath()) {
			return
		}
		used, listed := usedFlags(cmd)
		if checked++; !listed {
			t.Errorf("%s: add it to commandsUsing", cmd.CommandPath())
		}
		root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
			if groups[f.Name] == 0 {
				t.Fatalf("--%s: add it to globalFlags", f.Name)
			}
			warned := strings.Contains(warningsOf(t, cmd.CommandPath(), f), "ignores --"+f.Name+"\n")
			if ignored := used&groups[f.Name] == 0; warned != ignored {
				t.Errorf("%s --%s: warned %v, want %v", cmd.CommandPath(), f.Name, warned, ignored)
			}
		})
	}
	visit(root)
	if listed := len(slices.Concat(slices.Collect(maps.Values(commandsUsing))...)); listed != checked {
		t.Errorf("commandsUsing has %d entries for %d commands", listed, checked)
	}
}

// warningsOf returns what a command with one flag writes to stderr before it runs.
func warningsOf(t *testing.T, path string, f *pflag.Flag) string {
	var stderr strings.Builder
	root := (&app{cli.NewEnv(nil, io.Discard, &stderr)}).root()
	cmd, _, err := root.Find(strings.Fields(path)[1:])
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.ParseFlags([]string{"--" + f.Name + "=true"}); err != nil {
		t.Fatal(err)
	}
	cmd.SetContext(t.Context())
	_ = root.PersistentPreRunE(cmd, nil) // the value may be invalid
	return stderr.String()
}
