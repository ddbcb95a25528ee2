// Package command builds the commands that Bulkhead prints for users to run. Each [Kind] has a constructor, and
// [Command.String] is the only place that orders and quotes their words.
package command

import (
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Command is one invocation of the command line. It is immutable. The zero value is no command, and prints as "".
type Command struct {
	kind  Kind
	args  []string
	flags []string // names and values
	call  *Call    // that args name, if the command allows or denies one
}

func of(kind Kind, args ...string) Command { return Command{kind: kind, args: slices.Clone(args)} }

// Args returns the unquoted words that follow the program's name.
func (c Command) Args() []string {
	path := strings.Fields(string(c.kind))

	// Names come from other people, and must not be taken for flags.
	if slices.ContainsFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return slices.Concat(path, c.flags, []string{"--"}, c.args)
	}
	return slices.Concat(path, c.args, c.flags)
}

// String returns the command as one line for sh, bash or zsh.
func (c Command) String() string {
	if c.kind == "" {
		return ""
	}
	words := []string{"bulkhead"}
	for _, arg := range c.Args() {
		words = append(words, quote.Shell(arg))
	}
	return strings.Join(words, " ")
}

// Flag adds a flag that has no value, such as "--close", unless the command has it already.
func (c Command) Flag(name string) Command {
	if !slices.Contains(c.flags, name) {
		c.flags = append(slices.Clip(c.flags), name)
	}
	return c
}

// Option adds a flag with a value, unless the value is empty.
func (c Command) Option(name, value string) Command {
	if value != "" {
		c.flags = append(slices.Clip(c.flags), name, value)
	}
	return c
}

// In selects a namespace, unless it is empty.
func (c Command) In(namespace string) Command { return c.Option("-n", namespace) }

// Out makes the command write files into dir, unless it is empty.
func (c Command) Out(dir string) Command { return c.Option("--out", dir) }

// For limits the time for which the result of the command lasts.
func (c Command) For(d time.Duration) Command { return c.Option("--for", duration(d)) }

// Yes makes the command run without a prompt.
func (c Command) Yes() Command { return c.Flag("--yes") }

// duration formats d without trailing zero units: "2h" instead of "2h0m0s".
func duration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
