package apirow

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/wildcard"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// DeniedLookups returns the names that rules deny, or will after a trial, and that no user has refused. Many names under one
// domain, as those of a CDN or a tunnel, become one pattern. enforced means that the lookups are stopped.
func DeniedLookups(client identity.Service, names []string, rules policy.LookupRules, enforced bool) (out []api.DeniedLookup) {
	row := api.DeniedLookup{Client: client.String(), State: "alerted", Trial: rules.Suspended != ""}
	if enforced {
		row.State = "denied"
	}
	rules.Suspended = ""
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		allowed, _ := rules.Decide(name)
		return allowed || permit.RefusesLookup(rules, name)
	})

	for _, pattern := range wildcard.For(names, wildcard.Many) {
		matches := func(name string) bool { return policy.MatchesName(pattern, name) }
		if slices.ContainsFunc(slices.Collect(maps.Keys(rules.Names)), matches) {
			continue // refusing the pattern would deny an allowed name
		}
		example, n := names[slices.IndexFunc(names, matches)], len(names)
		names = slices.DeleteFunc(names, matches)
		row.Name = pattern
		row.Reason = fmt.Sprintf("%s restricts lookups, and no policy has these %d names, such as %s", rules.Policies[0], n-len(names), example)
		out = append(out, row)
	}
	for _, name := range names {
		row.Name = name
		_, row.Reason = rules.Decide(name)
		out = append(out, row)
	}
	return out
}

// ExplainLookup explains the verdict of policies for the lookup of a name. A lookup has no ingress side.
func ExplainLookup(client, name string, rules policy.LookupRules) api.Explanation {
	d := rules.Evaluate(name)
	side := api.ExplainSide{Isolated: d.Isolated, Verdict: d.Verdict.String(), Reason: d.Reason}
	if d.LookupDenied {
		side.Fix = &api.ExplainFix{
			Text: "add a dnsName rule or, if the name is only resolved, add it to spec.lookups.names of " + rules.Policies[0].String(),
		}
	}
	return api.Explanation{Client: client, Server: name, Verdict: side.Verdict, Policy: side.Verdict, Egress: side}
}
