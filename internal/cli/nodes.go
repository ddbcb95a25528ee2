package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// maxNodeNames limits the node names in one line.
const maxNodeNames = 10

// NodeFlag adds --node to a command that covers all nodes by default.
func (env *Env) NodeFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&env.Node, "node", "", "only this node (default: all nodes)")
	_ = cmd.RegisterFlagCompletionFunc("node", func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		status, _ := env.Client().ClusterStatus(cmd.Context()) // without a cluster there is nothing to complete
		return Names(status.Members, MemberName), cobra.ShellCompDirectiveNoFileComp
	})
	return cmd
}

// MemberName returns the name of a node.
func MemberName(m api.ClusterMember) string { return m.Node }

// Scope returns a context whose API calls cover the node of --node, or all nodes. report may be nil.
func (env *Env) Scope(ctx context.Context, report func(api.Coverage)) context.Context {
	return api.WithScope(ctx, api.Scope{Node: cmp.Or(env.Node, api.AllNodes), Report: report})
}

// Gather makes an API call in the [Env.Scope] and returns which nodes the response covers.
func Gather[T any](ctx context.Context, env *Env, call func(context.Context) (T, error)) (T, api.Coverage, error) {
	var coverage *api.Coverage
	v, err := call(env.Scope(ctx, func(c api.Coverage) { coverage = &c }))
	if err != nil {
		return v, api.Coverage{}, err
	}
	if coverage != nil {
		return v, *coverage, nil
	}
	ownNode, err := env.legacyCoverage(ctx)
	return v, ownNode, err
}

// legacyCoverage returns the coverage of a response from a daemon of an older version, which ignores the scope.
func (env *Env) legacyCoverage(ctx context.Context) (api.Coverage, error) {
	coverage := api.Coverage{Answered: 1}
	s, err := env.Client().Status(ctx)
	if err != nil {
		return coverage, err
	}
	reason := fmt.Sprintf("bulkheadd %s on %s answers only for its own node; upgrade it", s.Version, s.Node)
	if env.Node != "" && env.Node != s.Node {
		return coverage, fmt.Errorf("node %s: %s", env.Node, reason)
	}
	hasPeers := s.Cluster != nil && s.Cluster.Alive+len(s.Cluster.Dead) > 1
	if env.Node == "" && hasPeers {
		coverage.Missing = []api.MissingNode{{Node: "the other nodes", Reason: reason}}
	}
	return coverage, nil
}

// FromNodes is like Gather, and warns about the nodes that did not answer.
func FromNodes[T any](ctx context.Context, env *Env, call func(context.Context) (T, error)) (T, error) {
	v, coverage, err := Gather(ctx, env, call)
	if err == nil {
		env.WarnMissing(coverage)
	}
	return v, err
}

// WarnMissing names the nodes that did not answer, unless the previous call named the same.
func (env *Env) WarnMissing(c api.Coverage) {
	text := ""
	for _, line := range MissingLines(c.Missing) {
		text += "warning  no answer from " + line + "\n"
	}
	if text == "" && env.lastMissing != "" {
		fmt.Fprintln(env.Err, "all nodes answer again")
	} else if text != env.lastMissing {
		fmt.Fprint(env.Err, text)
	}
	env.lastMissing = text
}

// MissingLines returns a line "NODE, NODE: REASON" for each reason.
func MissingLines(missing []api.MissingNode) []string {
	var reasons, lines []string
	nodes := map[string][]string{}
	for _, m := range missing {
		if nodes[m.Reason] == nil {
			reasons = append(reasons, m.Reason)
		}
		nodes[m.Reason] = append(nodes[m.Reason], m.Node)
	}
	for _, reason := range reasons {
		lines = append(lines, NodeNames(nodes[reason])+": "+reason)
	}
	return lines
}

// NodeNames lists the first few names.
func NodeNames(names []string) string { return count.List(names, maxNodeNames) }
