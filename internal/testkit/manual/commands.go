package manual

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// minSharing is the number of commands that must have the same flag for it to be described only once.
const minSharing = 4

// Commands returns the help of a command and of its subcommands and help topics, each under a heading. Only the first
// lists its subcommands, and the flags that many commands share are described at the end.
func Commands(root *cobra.Command) string {
	commands := withDescendants(root)
	shared := sharedFlags(commands)

	var page strings.Builder
	section := func(title, text string) {
		fmt.Fprintf(&page, "### %s\n```text\n%s\n```\n\n", title, strings.TrimRight(text, "\n"))
	}
	for _, c := range commands {
		help := strings.TrimSpace(cmp.Or(c.Long, c.Short))
		switch {
		case c == root:
			usage, _, _ := strings.Cut(c.UsageString(), "\nUse \"")
			section(c.Name(), help+"\n\n"+usage)
		case c.IsAdditionalHelpTopicCommand():
			section(root.Name()+" help "+c.Name(), help)
		default:
			section(c.CommandPath(), help+"\n"+usageOf(c, shared))
		}
	}
	if shared.HasFlags() {
		section("Shared flags", shared.FlagUsages())
	}
	return page.String()
}

func withDescendants(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() || sub.IsAdditionalHelpTopicCommand() {
			all = append(all, withDescendants(sub)...)
		}
	}
	return all
}

// definition is equal for flags that the help describes identically.
func definition(f *pflag.Flag) [5]string {
	return [5]string{f.Name, f.Shorthand, f.Value.Type(), f.DefValue, f.Usage}
}

func sharedFlags(commands []*cobra.Command) *pflag.FlagSet {
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	uses := map[[5]string]int{}
	for _, c := range commands {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			uses[definition(f)]++
			if uses[definition(f)] == minSharing && !f.Hidden && shared.Lookup(f.Name) == nil {
				shared.AddFlag(f)
			}
		})
	}
	return shared
}

// usageOf returns the arguments, examples and flags of a command.
func usageOf(c *cobra.Command, shared *pflag.FlagSet) (text string) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	var others []string
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if s := shared.Lookup(f.Name); s != nil && definition(s) == definition(f) {
			others = append(others, "--"+f.Name)
		} else {
			own.AddFlag(f)
		}
	})

	if c.Use != c.Name() { // without arguments, the line would repeat the heading
		text += "\nUsage:\n  " + c.Parent().CommandPath() + " " + c.Use + "\n"
	}
	if c.HasExample() {
		text += "\nExamples:\n" + c.Example + "\n"
	}
	if own.HasAvailableFlags() {
		text += "\nFlags:\n" + own.FlagUsages()
	}
	if len(others) > 0 {
		text += "\nShared flags: " + strings.Join(others, ", ") + "\n"
	}
	return text
}
