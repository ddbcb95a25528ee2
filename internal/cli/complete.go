package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// completeDeadline is how long the Tab key may wait for the daemon. One that is down fails immediately, and a busy one must
// not seem to know no names.
const completeDeadline = 5 * time.Second

// CompleteServices completes a flag with the daemon's services.
func (env *Env) CompleteServices(cmd *cobra.Command, flag string) {
	Must(cmd.RegisterFlagCompletionFunc(flag, env.OneOf(env.ServiceNames)))
}

// OneOf returns a completion function for names from the daemon. If the daemon is unreachable, it silently offers none.
func (env *Env) OneOf(names func(context.Context) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmp.Or(cmd.Context(), context.Background()), completeDeadline)
		defer cancel()
		return names(ctx), cobra.ShellCompDirectiveNoFileComp
	}
}

// ServiceNames returns the names of the known services.
func (env *Env) ServiceNames(ctx context.Context) []string {
	modes, _ := env.Client().Modes(ctx)
	return Names(modes, func(m api.ServiceMode) string { return cmp.Or(m.DisplayName, ServiceName(m)) })
}

// WorkloadNames returns the names of the node's own workloads.
func (env *Env) WorkloadNames(ctx context.Context) []string {
	all, _ := env.Client().Workloads(ctx)
	return Names(slices.DeleteFunc(all, func(w api.Workload) bool { return !w.Local }), WorkloadName)
}

// PolicyNames returns NAMESPACE/NAME for each policy.
func (env *Env) PolicyNames(ctx context.Context) []string {
	all, _ := env.Client().Policies(ctx)
	return Names(all, func(p api.Policy) string { return p.Namespace + "/" + p.Name })
}

// ShadowNames returns the names of the shadow policies.
func (env *Env) ShadowNames(ctx context.Context) []string {
	all, _ := env.Client().Policies(ctx)
	return Names(OnlyShadows(all), PolicyName)
}

// MemberNames returns the names of the cluster's nodes.
func (env *Env) MemberNames(ctx context.Context) []string {
	s, _ := env.Client().ClusterStatus(ctx)
	return Names(s.Members, MemberName)
}

// TwoEnds completes a client and a server.
func (env *Env) TwoEnds(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) < 2 {
		return env.OneOf(env.ServiceNames)(cmd, args, typed)
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}

// ServiceName returns the name of a service, or "" for the row of all services.
func ServiceName(m api.ServiceMode) string { return strings.TrimPrefix(m.Service, "*") }

// WorkloadName returns NAMESPACE/NAME.
func WorkloadName(w api.Workload) string { return w.Namespace + "/" + w.Name }

// OnlyShadows removes the policies that are not shadows, in place.
func OnlyShadows(all []api.Policy) []api.Policy {
	return slices.DeleteFunc(all, func(p api.Policy) bool { return p.Mode != "shadow" })
}
