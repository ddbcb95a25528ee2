package cli

import (
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Messages suggest commands in the form "bulkhead status", and the daemon does not know how it was called. This file
// rewrites them for a user of the kubectl plugin, so that they run as printed and against the same cluster.

// suggestion matches the start of a suggested command. Group 1 is the character before the program name, and group 2 is
// the name of the command. A line that starts with # is a comment in a document, and a quoted argument is the user's
// text. Both must stay unchanged, so the pattern consumes them as a whole, with empty groups. Group 3 is the rest of the
// match. In it, groups 4 and 5 are the ends of a call, and group 6 is set if the command names its own namespace, or all.
var suggestion = regexp.MustCompile(
	`(?m)^[-+ ]*#.*$|[ =]'(?:[^'\n]|'\\'')*'|` +
		`(^|[ ("\x60])(?:kubectl )?bulkhead ([a-z][a-z-]*)((?: (\S+) (\S+) (?:\w+/[\d-]+|lookup))?( -[nA]\b)?)`)

// adaptSuggestions determines how suggested commands must begin.
func (env *Env) adaptSuggestions(cmd *cobra.Command) {
	if !env.Plugin && env.Kube == nil {
		return
	}
	program := cmd.Root().DisplayName()
	for _, name := range []string{"socket", "kubeconfig", "context", "as", "bulkhead-namespace"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed {
			program += " --" + name + "=" + quote.Shell(f.Value.String())
		}
	}
	env.commands = map[string]string{}
	for _, c := range cmd.Root().Commands() {
		env.commands[c.Name()] = program + " " + c.Name()
		if env.namespace != "" && inheritsNamespace(c) {
			env.commands[c.Name()] = program + " -n " + quote.Shell(env.namespace) + " " + c.Name()
		}
	}
	env.Err = suggestionWriter{env.Err, env}
}

// inheritsNamespace reports whether suggestions of a command repeat --namespace. Users who have access to only one
// namespace need the flag for their queries.
func inheritsNamespace(c *cobra.Command) bool {
	switch c.Name() {
	case "mode": // the flag would change its meaning
		return false
	case "protect": // it names its own namespace
		return false
	case "policy", "allow", "deny":
		return true
	}
	return c.Annotations[namespacedAnnotation] != ""
}

// rewrites reports whether [Env.Suggest] can change a text.
func (env *Env) rewrites() bool { return env.commands != nil }

// Suggest returns a text in which the suggested commands begin as this invocation did.
func (env *Env) Suggest(text string) string {
	return suggestion.ReplaceAllStringFunc(text, func(match string) string {
		if m := suggestion.FindStringSubmatch(match); env.commands[m[2]] != "" {
			start := env.commands[m[2]]
			if m[6] != "" || env.isElsewhere(m[4], m[5]) {
				start = strings.Replace(start, " -n "+quote.Shell(env.namespace)+" ", " ", 1)
			}
			return m[1] + start + m[3]
		}
		return match
	})
}

// isElsewhere reports whether the ends of a call name other namespaces than that of --namespace, which they override.
func (env *Env) isElsewhere(ends ...string) bool {
	isInside := func(end string) bool { return strings.HasPrefix(end, env.namespace+"/") }
	hasNamespace := func(end string) bool {
		_, err := netip.ParsePrefix(end)
		return err != nil && isService(end)
	}
	return slices.ContainsFunc(ends, hasNamespace) && !slices.ContainsFunc(ends, isInside)
}

// suggestionWriter applies [Env.Suggest] to each write.
type suggestionWriter struct {
	io.Writer
	env *Env
}

func (w suggestionWriter) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.Writer, w.env.Suggest(string(p)))
	return len(p), err
}
