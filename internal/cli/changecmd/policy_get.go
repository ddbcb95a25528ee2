package changecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *app) policyGet() *cobra.Command {
	var shadow, stats bool
	cmd := a.Listing(&cobra.Command{
		Use:               "get [NAME]",
		Short:             "List active and shadow policies, or print one by name",
		Args:              cli.ArgCount("at most one: [KIND/][NAMESPACE/]NAME", 0, 1),
		ValidArgsFunction: a.OneOf(a.PolicyNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			withCounts := stats || len(args) == 0 || !a.PrintsText()
			all, err := a.policies(cmd.Context(), withCounts)
			if err != nil {
				return err
			}
			if shadow {
				all = cli.OnlyShadows(all)
			}
			force, clustered, err := a.AddActiveNodes(cmd.Context(), all)
			if err != nil {
				return err
			}
			if len(args) == 1 {
				name := a.storedListName(cmd.Context(), all, args[0])
				if owner, list := findList(all, name); owner != nil {
					a.Warn("this list is a part of %s", owner.parsed.Key())
					all = append(all, list)
				}
				p, err := a.findPolicy(cmd.Context(), all, name)
				if err != nil {
					return err
				}
				return a.Print(p, func() {
					if stats {
						a.printStats([]api.Policy{p})
						return
					}
					fmt.Fprintln(a.Out, strings.TrimSuffix(p.YAML, "\n")) // the file may lack a final newline
				})
			}
			return cli.PrintList(a.Env, all, all, refOf, func() {
				if stats {
					a.printStats(all)
				} else {
					a.listPolicies(all, force, clustered)
				}
			})
		},
	})
	cmd.Flags().BoolVar(&shadow, "shadow", false, "only shadow policies")
	cmd.Flags().BoolVar(&stats, "stats", false, "show each rule's hit counts and last use")
	return a.NodeFlag(cmd)
}

func (a *app) listPolicies(all []api.Policy, force api.ClusterForce, clustered bool) {
	var rows [][]string
	for _, p := range all {
		state := p.Mode
		if state == "enforce" { // shown as "active", so that it is not confused with the mode of a service
			state = "active"
		}
		row := []string{p.Kind, cli.PolicyName(p), state, strings.Join(p.Types, ","), strings.Join(a.ShowAll(p.Selects), ","),
			p.Source, cli.Until(p.Expires), cli.Age(p.Applied)}
		if clustered {
			row = append(row, cli.NodesOf(p.Force))
		}
		rows = append(rows, row)
	}
	if !clustered {
		a.Table("KIND NAME STATE TYPES SELECTS SOURCE EXPIRES AGE", rows)
		return
	}
	a.Table("KIND NAME STATE TYPES SELECTS SOURCE EXPIRES AGE NODES", rows)
	a.PrintForce(force)
}

// policies lists the policies. If counts is set, it asks all nodes, so that the hit counts cover the whole cluster.
func (a *app) policies(ctx context.Context, counts bool) ([]api.Policy, error) {
	if !counts {
		return a.Client().Policies(ctx)
	}
	return cli.FromNodes(ctx, a.Env, a.Client().Policies)
}

// refOf formats a policy as commands accept it, such as "Policy/shop/cart".
func refOf(p api.Policy) string { return p.Kind + "/" + cli.PolicyName(p) }

// findPolicy finds [KIND/][NAMESPACE/]NAME, or else the policy of the service with that name. A bare name is searched in
// all namespaces and must be unique. An active policy is preferred to its shadow.
func (a *app) findPolicy(ctx context.Context, all []api.Policy, name string) (api.Policy, error) {
	return a.findAmong(ctx, all, name, "not active; list policies with: bulkhead policy get")
}

// findAmong is like findPolicy. missing is the cause and the remedy if the name matches none of the policies.
func (a *app) findAmong(ctx context.Context, all []api.Policy, name, missing string) (api.Policy, error) {
	matches := matchingPolicies(all, func(p api.Policy) bool { return hasName(p, name) })
	if len(matches) == 0 {
		m, err := a.FindServices(ctx, name)
		var unresolved *directory.Error
		switch {
		case !errors.As(err, &unresolved):
		case unresolved.Ambiguous:
			return api.Policy{}, err
		case len(unresolved.Candidates) > 0:
			missing += "; if it is a service, " + unresolved.Hint()
		}
		for _, service := range directory.Names(m.Services) { // any other error means that it names no service either
			matches = append(matches, policiesOf(all, service)...)
		}
	}

	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		return api.Policy{}, fmt.Errorf("policy %s: %s", name, missing)
	}
	candidates := strings.Join(cli.Names(matches, refOf), " or ")
	return api.Policy{}, fmt.Errorf("policy %s: could be %s; specify KIND/NAMESPACE/NAME", name, candidates)
}

// policiesOf returns the policy that is named after a service, or else those that select only that service. A policy
// for its whole namespace or project is not among them, even if the service is the only one there. The list of its lookups
// counts only if it has no other policy.
func policiesOf(all []api.Policy, service string) []api.Policy {
	if named := matchingPolicies(all, func(p api.Policy) bool { return p.Namespace != "" && hasName(p, service) }); len(named) > 0 {
		return named
	}
	own := func(lookups bool) []api.Policy {
		return matchingPolicies(all, func(p api.Policy) bool {
			if p.Trial != "" || !slices.Equal(p.Selects, []string{service}) {
				return false
			}
			parsed, err := policy.Parse(p.Name, []byte(p.YAML))
			return err == nil && len(parsed) == 1 && state.SelectsOwnLabel(&parsed[0]) && permit.IsLookupPolicy(&parsed[0]) == lookups
		})
	}
	if rules := own(false); len(rules) > 0 {
		return rules
	}
	return own(true)
}

// matchingPolicies returns the policies that match, without the shadows of the active ones among them.
func matchingPolicies(all []api.Policy, wanted func(api.Policy) bool) (matches []api.Policy) {
	for _, p := range all {
		if !wanted(p) {
			continue
		}
		i := slices.IndexFunc(matches, func(other api.Policy) bool { return samePolicy(other, p) })
		switch {
		case i < 0:
			matches = append(matches, p)
		case matches[i].Mode == "shadow":
			matches[i] = p
		}
	}
	return matches
}

// hasName reports whether KIND/NAMESPACE/NAME of a policy ends with the parts of name. A shadow also matches without
// its suffix.
func hasName(p api.Policy, name string) bool {
	parts := strings.Split(refOf(p), "/")
	given := strings.Count(name, "/") + 1
	if given > len(parts) {
		return false
	}
	tail := strings.Join(parts[len(parts)-given:], "/")
	if strings.EqualFold(name, tail) {
		return true
	}
	return p.Mode == "shadow" && strings.EqualFold(name+policy.ShadowSuffix, tail)
}

// samePolicy reports whether a and b are the same policy, or a policy and its shadow.
func samePolicy(a, b api.Policy) bool {
	sameName := strings.TrimSuffix(a.Name, policy.ShadowSuffix) == strings.TrimSuffix(b.Name, policy.ShadowSuffix)
	return a.Kind == b.Kind && a.Namespace == b.Namespace && sameName
}
