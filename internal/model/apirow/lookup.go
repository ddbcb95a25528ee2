package apirow

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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
