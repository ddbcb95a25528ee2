package suite

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// runLookups evaluates the lookup of every name by every client.
func (r *Result) runLookups(c *Cluster, set *policy.Set) error {
	for _, client := range r.Clients {
		members, err := c.Find(client, nil)
		if err != nil {
			return fmt.Errorf("client: %w", err)
		}
		for _, m := range members {
			if m.Workload == nil {
				return fmt.Errorf("client: %s is not a workload, so no policy restricts its lookups", client)
			}
			r.lookUp(m, set.LookupsIn(c.view, m.Workload))
		}
	}
	return nil
}

func (r *Result) lookUp(client Member, rules policy.LookupRules) {
	for _, name := range r.Lookups {
		side := rules.Evaluate(name)
		r.Tried++
		if side.Verdict == r.Expect {
			continue
		}
		r.Failed++
		if len(r.Failures) < maxFailures {
			d := policy.Decision{Verdict: side.Verdict, Egress: side}
			r.Failures = append(r.Failures, Failure{Client: client.String(), Server: name, Decision: d})
		}
	}
}
