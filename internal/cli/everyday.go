package cli

import (
	"regexp"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An everyday command begins with its result, and prints the rest with --details. On a host with containers, its text has
// the names and terms of that platform. Much of that text was stored long ago, or composed by a daemon of another release,
// so it is translated when it is printed.

// everyday is the state of such a command.
type everyday struct{ brief bool }

// Everyday makes cmd an everyday command. details says what --details adds.
func (env *Env) Everyday(cmd *cobra.Command, details string) *cobra.Command {
	wantsDetails := cmd.Flags().Bool("details", false, details)
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		dryRun, _ := cmd.Flags().GetBool("dry-run") // its result is the whole preview
		if !env.rewrites() {
			env.Err = suggestionWriter{env.Err, env}
		}
		env.everyday = &everyday{brief: !*wantsDetails && !dryRun && env.Output != "wide"}
	}
	return cmd
}

// Brief reports whether the command omits its details. Nothing that a user must act on is a detail.
func (env *Env) Brief() bool { return env.everyday != nil && env.everyday.brief }

var (
	// storedName matches a name in the namespace of containers. Group 3 is set if it only begins a path.
	storedName = regexp.MustCompile(`(^|[\s("':=,])` + policy.DefaultNamespace + `/(\w(?:[\w.-]*\w)?)(/?)`)

	// clusterTerm matches a term of Kubernetes after a word that shows it to be a noun. A program or an image may be called
	// "node" too.
	clusterTerm = regexp.MustCompile(`((?:^|[\s(])(?:\d+|a|all|another|each|every|future|its|new|no|of|on|one|other|own|that|the|this|whose) )` +
		`(node|pod|workload)(s?(?:$|[\s',;)]|[.:](?:\s|$)))`)

	containerTerms = map[string]string{"node": directory.Host, "pod": "container", "workload": "container"}
)

// translate replaces the stored names and the terms of Kubernetes in the text of an everyday command.
func (env *Env) translate(text string) string {
	if env.everyday == nil || !env.showsDisplayNames() || !storedName.MatchString(text) && !clusterTerm.MatchString(text) {
		return text
	}
	text = storedName.ReplaceAllStringFunc(text, func(match string) string {
		if m := storedName.FindStringSubmatch(match); m[3] == "" {
			return m[1] + env.Platform().Name(policy.DefaultNamespace+"/"+m[2])
		}
		return match
	})
	return clusterTerm.ReplaceAllStringFunc(text, func(match string) string {
		if m := clusterTerm.FindStringSubmatch(match); env.Platform().Containers() {
			return m[1] + containerTerms[m[2]] + m[3]
		}
		return match
	})
}

// NodeLabel returns "node" or "host", for a label or a column of an everyday command.
func (env *Env) NodeLabel() string {
	if env.everyday != nil && env.Platform().Containers() {
		return directory.Host
	}
	return policy.NetworkNode
}
