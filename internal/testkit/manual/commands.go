package manual

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// minSharing is the number of commands that must have the same flag for it to be described only once.
const minSharing = 4

// minSharedWords is the length from which a repeated paragraph is replaced by a reference.
const minSharedWords = 25

// Commands returns the help of a command and of its subcommands and help topics, each under a heading. Only the first
// lists its subcommands, the flags that many commands share are described at the end, and a long paragraph that
// several commands share is printed once.
func Commands(root *cobra.Command) string {
	commands := withDescendants(root)
	shared := sharedFlags(commands)

	var page strings.Builder
	section := func(title, text string) {
		fmt.Fprintf(&page, "### %s\n```text\n%s\n```\n\n", title, strings.TrimRight(text, "\n"))
	}
	printedBy := map[string]string{}
	for _, c := range commands {
		help := withoutRepeats(strings.TrimSpace(cmp.Or(c.Long, c.Short)), c.CommandPath(), printedBy)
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

// withoutRepeats replaces the long paragraphs that an earlier command has by a reference to that command. printedBy
// maps each paragraph to the first command that has it, and gains those of this one.
func withoutRepeats(help, command string, printedBy map[string]string) string {
	paragraphs := strings.Split(help, "\n\n")
	for i, p := range paragraphs {
		if first, ok := printedBy[p]; ok {
			paragraphs[i] = fmt.Sprintf("See %q for the details.", first)
		} else if len(strings.Fields(p)) >= minSharedWords {
			printedBy[p] = command
		}
	}
	return strings.Join(slices.Compact(paragraphs), "\n\n")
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
