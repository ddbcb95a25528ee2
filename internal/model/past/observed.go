package past

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Observation divides the time since a policy was applied to a service. The rest of that time, the service did not run or
// its rules raised no alerts.
type Observation struct {
	Observed time.Duration // a daemon would have reported a call that the policy denies
	Missed   time.Duration // the history of one of its nodes has a gap
}

// The states of the timeline of an [Observation], from the strongest to the weakest.
var (
	reporting = State{Status: Enforced}
	silent    = State{Unknown, "its rules raise no alerts"}
	missed    = State{Open, "a gap"}
)

// Observe returns the observation of each service since its own time. It omits those of which no node has a record.
// namespace may be empty, and only reduces the rows that nodes send.
func Observe(ctx context.Context, source Source, namespace string, since map[string]time.Time) (map[string]Observation, error) {
	q := api.RecordQuery{Kind: api.RecordProtection, Namespace: namespace}
	for _, t := range since {
		if q.Since.IsZero() || t.Before(q.Since) {
			q.Since = t
		}
	}

	parts := map[string][]Period{}
	nodes := map[string][]string{}
	gaps, err := newReader(source).read(ctx, q, func(page api.Records) {
		for _, p := range page.Protection {
			if _, wanted := since[p.Service]; !wanted {
				continue
			}
			parts[p.Service] = extend(parts[p.Service], Period{p.Time, p.Last, reportingIn(p)})
			if !slices.Contains(nodes[p.Service], p.Node) {
				nodes[p.Service] = append(nodes[p.Service], p.Node)
			}
		}
	})
	if err != nil {
		return nil, err
	}

	out := map[string]Observation{}
	for service, list := range parts {
		for _, g := range gaps {
			// Before its history began, a node contributes no periods. It may not have existed then.
			precedesHistory := g.Reason == api.GapUnrecorded || g.Reason == api.GapExpired
			if !precedesHistory && concerns(g, service) && slices.Contains(nodes[service], g.Node) {
				list = append(list, Period{g.Time, g.Last, missed})
			}
		}
		end := slices.MaxFunc(list, func(a, b Period) int { return a.To.Compare(b.To) }).To
		whole := Service{Periods: timeline(list, since[service], end)}
		out[service] = Observation{Observed: whole.Time(reporting.Status), Missed: whole.Time(missed.Status)}
	}
	return out, nil
}

// reportingIn classifies a period by whether the rules of its workload report the calls that policy denies.
func reportingIn(p api.ProtectionPeriod) State {
	hasRules := p.Status == api.ProtectionOpen || p.Status == api.ProtectionEnforced
	if hasRules && p.Mode != policy.Learn.String() {
		return reporting
	}
	return silent
}
