package impact

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Compare evaluates edges before and after a change. It lists unused rules only of the touched policies.
func Compare(view *identity.View, edges []flow.Edge, now, next simulate.World, touched map[policy.Key]bool) api.Preview {
	seen := make([]simulate.Edge, 0, len(edges))
	rows := make(map[string]*flow.Edge, len(edges))
	for i := range edges {
		seen = append(seen, resolve.SeenEdge(view, &edges[i]))
		rows[apirow.NameOfEdge(&seen[i])] = &edges[i]
	}
	report := simulate.Compare(&now, next, seen)
	row := func(list []simulate.Change, stops bool) []api.PreviewRow {
		out := make([]api.PreviewRow, 0, len(list))
		for _, c := range list {
			e := rows[apirow.NameOfEdge(&c.Edge)]
			if stops && e.Refused() {
				continue // as somebody wants it
			}
			if e.Waits() {
				c.Reason += "; held for review: " + e.Held
			}
			out = append(out, api.PreviewRow{Edge: apirow.Edge(e), Reason: c.Reason, Rule: c.Rule, Already: stops && c.Before == policy.Deny})
		}
		return out
	}
	out := api.Preview{Breaks: row(report.Breaks, true), Denies: row(report.Denies, true), Opens: row(report.Opens, false)}
	for i := range report.Unknown {
		out.Unknown = append(out.Unknown, apirow.Edge(rows[apirow.NameOfEdge(&report.Unknown[i])]))
	}
	for _, u := range report.Unused() {
		if touched[u.Policy] && u.Action == policy.ActionAllow {
			out.Unused = append(out.Unused, u.Rule)
		}
	}
	return out
}
