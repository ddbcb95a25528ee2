package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// mainCommands maps the path of a command to the subcommands that its help lists, in that order. The others are not
// marked as hidden, so that completion, suggestions, the man pages and the reference still have them.
var mainCommands = map[string][]string{
	"": {
		"protect", "exposure", "alerts", "explain", "allow", "deny", "undo", "quarantine", "mode", "flows", "graph", "ui",
		"policy", "status", "doctor",
	},
	"alerts": {"show", "ack", "mute"},
	"policy": {"get", "apply", "delete", "generate", "simulate", "lint", "test", "convert", "handover"},
}

// shortenHelp limits the help to mainCommands, and adds the topic "help all".
func shortenHelp(root *cobra.Command) {
	all := &cobra.Command{Use: "all", Short: "Show all commands and the exit codes"}
	root.AddCommand(all)

	fullHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		shortenSwitches(cmd) // cobra has added --help by now
		w := cmd.OutOrStdout()
		switch names := mainCommands[pathOf(cmd)]; {
		case cmd == all:
			fmt.Fprintf(w, "%s\n\nCommands:\n", root.Long)
			printAllCommands(w, root)
		case names != nil:
			printShortHelp(w, cmd, names)
		default:
			fullHelp(cmd, args)
		}
	})
}

// pathOf returns the words of a command without the name of the program.
func pathOf(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()))
}

func printShortHelp(w io.Writer, cmd *cobra.Command, names []string) {
	program := cmd.Root().CommandPath()
	if cmd.HasParent() {
		fmt.Fprintf(w, "%s\n\n", cmp.Or(cmd.Long, cmd.Short))
	} else {
		fmt.Fprintf(w, "%s.\n\n", cmd.Short)
		fmt.Fprintf(w, "  To begin:                   %s protect -n NAME\n", program)
		fmt.Fprintf(w, "  To allow all traffic now:   %s mode --all learn\n\n", program)
	}

	fmt.Fprintf(w, "Usage: %s [command] [flags]\n\nCommands:\n", cmd.CommandPath())
	for _, name := range names {
		sub, _, err := cmd.Find([]string{name})
		cli.Must(err)
		fmt.Fprintf(w, "  %-10s  %s\n", sub.Name(), sub.Short)
	}

	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	if cmd.HasParent() {
		flags.AddFlagSet(cmd.LocalFlags())
	}
	for _, name := range commonFlags {
		flags.AddFlag(cmd.Root().PersistentFlags().Lookup(name))
	}
	fmt.Fprintf(w, "\nFlags:\n%s\n", flags.FlagUsages())
	fmt.Fprintf(w, "See \"%s help all\" for more commands, and \"help flags\" for more flags.\n", program)
}

func printAllCommands(w io.Writer, parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() {
			fmt.Fprintf(w, "  %-22s %s\n", pathOf(cmd), cmd.Short)
			printAllCommands(w, cmd)
		}
	}
}
