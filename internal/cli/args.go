package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Qualified returns namespace/name. A bare name is in the default namespace.
func Qualified(service string) string {
	if strings.ContainsRune(service, '/') || service == "*" {
		return service
	}
	return "default/" + service
}

// Endpoint normalizes a client or server argument. It qualifies bare names, leaves addresses and reserved names
// unchanged, and accepts "internet" for "world".
func Endpoint(s string) string {
	switch s {
	case "internet":
		return "world"
	case "node", "dns", "world", identity.MetadataNetwork, identity.APIServerName:
		return s
	}
	if strings.ContainsAny(s, ".:") && !strings.ContainsRune(s, '/') { // an address or a DNS name
		return s
	}
	return Qualified(s)
}

// NoEmptyArgs rejects empty arguments, so that an unset shell variable cannot select everything. An empty flag
// value counts as an omitted flag.
func NoEmptyArgs(cmd *cobra.Command, args []string) error {
	// Cobra's completion command, which disables flag parsing, is exempt: its last argument is the word being typed, and may be empty.
	if slices.Contains(args, "") && !cmd.DisableFlagParsing {
		return Usage(cmd, "%s: an argument is empty; check for an unset shell variable", cmd.CommandPath())
	}
	return nil
}

// NoArgs returns a usage error if there are positional arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		return unknownCommand(cmd, args[0])
	}
	hint := ""
	if f := cmd.Flags().ShorthandLookup("f"); f != nil && f.Name == "file" { // the shell may have expanded *.yaml
		hint = ": repeat -f for each file, or use -f FOLDER"
	}
	return Usage(cmd, "%s: unexpected argument %q%s", cmd.CommandPath(), args[0], hint)
}

// unknownCommand returns a usage error that suggests similar commands.
func unknownCommand(cmd *cobra.Command, name string) error {
	message := fmt.Sprintf("unknown command %q", name)
	if cmd.HasParent() {
		message = cmd.CommandPath() + ": " + message
	}
	cmd.SuggestionsMinimumDistance = 2
	if suggestions := cmd.SuggestionsFor(name); len(suggestions) > 0 {
		message += "; did you mean " + strings.Join(suggestions, " or ") + "?"
	}
	return Usage(cmd, "%s", message)
}

// ArgCount requires one of the given numbers of arguments. want describes them.
func ArgCount(want string, counts ...int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if slices.Contains(counts, len(args)) {
			return nil
		}
		return Usage(cmd, "%s: %s given, want %s", cmd.CommandPath(), Plural(len(args), "argument", "arguments"), want)
	}
}
