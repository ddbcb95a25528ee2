package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An everyday command begins with its result, and prints the rest with --details. On a host with containers, its text has
// the names and terms of that platform. Much of that text was stored long ago, or composed by a daemon of another release,
// so it is translated when it is printed.

// everyday is the state of such a command.
type everyday struct {
	brief        bool
	onContainers func() bool
}

// Everyday makes cmd an everyday command. details says what --details adds.
func (env *Env) Everyday(cmd *cobra.Command, details string) *cobra.Command {
	wantsDetails := cmd.Flags().Bool("details", false, details)
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		dryRun, _ := cmd.Flags().GetBool("dry-run") // its result is the whole preview
		if !env.rewrites() {
			env.Err = suggestionWriter{env.Err, env}
		}
		env.everyday = &everyday{
			brief:        !*wantsDetails && !dryRun && env.Output != "wide",
			onContainers: sync.OnceValue(func() bool { return env.onContainers(cmd.Context()) }),
		}
	}
	return cmd
}

// Brief reports whether the command omits its details. Nothing that a user must act on is a detail.
func (env *Env) Brief() bool { return env.everyday != nil && env.everyday.brief }

// onContainers reports whether the command is about containers of an engine. Without projects, only the daemon knows that.
func (env *Env) onContainers(ctx context.Context) bool {
	if inProjects := env.Words().Containers(); inProjects || env.Kube != nil || !env.directories.usesDaemon.Load() {
		return inProjects
	}
	ctx, cancel := context.WithTimeout(ctx, directoryWait)
	defer cancel()
	client := env.RawClient()
	defer client.Close()
	status, _ := client.Status(ctx) // the command's own request reports a failure
	return status.Containers
}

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
			return m[1] + env.shortestName(m[2])
		}
		return match
	})
	return clusterTerm.ReplaceAllStringFunc(text, func(match string) string {
		if m := clusterTerm.FindStringSubmatch(match); env.everyday.onContainers() {
			return m[1] + containerTerms[m[2]] + m[3]
		}
		return match
	})
}

// NodeLabel returns "node" or "host", for a label or a column of an everyday command.
func (env *Env) NodeLabel() string {
	if env.everyday != nil && env.everyday.onContainers() {
		return directory.Host
	}
	return policy.NetworkNode
}

// argumentWords have a meaning of their own as an argument, in addition to those of [Endpoint].
var argumentWords = []string{directory.Host, "from", "source", "change"}

// shortestName returns the name that commands accept for a service, a container or a policy in the namespace of containers.
func (env *Env) shortestName(base string) string {
	stored := policy.DefaultNamespace + "/" + base
	m, err := env.projects(onlyProjects).Find(stored)
	switch {
	case err == nil && m.By == directory.ByName:
		if display := env.ShowService(stored); display != stored {
			return display
		}
	case err == nil && m.By == directory.ByWorkload && strings.Contains(base, "."): // a task of Swarm is no end of a call
		return base
	}
	if Endpoint(base) != stored || slices.Contains(argumentWords, base) || !env.everyday.onContainers() {
		return stored
	}
	return base
}
