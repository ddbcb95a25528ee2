package impact

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// compareEdges evaluates the edges before and after the change. It lists unused rules only of the changed policies.
func (c *comparison) compareEdges(after *state.State) api.Preview {
	seen := make([]simulate.Edge, 0, len(c.Edges))
	byName := make(map[string]*flow.Edge, len(c.Edges))
	for i := range c.Edges {
		e := c.Resolve(&c.Edges[i])
		if HasClientAddresses(&c.Edges[i]) && len(e.Clients) > 0 {
			e.Clients = c.withoutPermanentBans(&e)
			if len(e.Clients) == 0 {
				continue
			}
		}
		e.Clients = withFreeReplicas(c.before, e.Clients)
		e.Servers = withFreeReplicas(c.before, e.Servers)
		seen = append(seen, e)
		byName[uniqueName(&e)] = &c.Edges[i]
	}
	brief := c.briefWorld(c.before)
	now, briefNow := &c.now, &brief
	if c.PoliciesUnknown {
		now, briefNow = nil, nil
	}
	report := simulate.Compare(briefNow, c.briefWorld(after), seen)
	explainChanges(&report, now, c.next)
	c.report = report
	rows := func(list []simulate.Change, denied bool) []api.PreviewRow {
		out := make([]api.PreviewRow, 0, len(list))
		for _, x := range list {
			e := byName[uniqueName(&x.Edge)]
			if denied && e.Refused() {
				continue // a review decided that it should be denied
			}
			if e.Waits() {
				x.Reason += "; held for review: " + e.Held
			}
			already := denied && x.Before == policy.Deny
			row := api.PreviewRow{Edge: apirow.Edge(e), Reason: x.Reason, Rule: x.Rule, Already: already}
			if e.Server.Kind == identity.World && e.Server.Name != "" && len(e.Addrs.Items) > 0 {
				row.Server = x.Who.Server.Addr.String() // the change may concern only one address of the name
			}
			if denied && HasClientAddresses(e) {
				out = append(out, c.byClient(row, x.Edge, now)...)
			} else {
				out = append(out, row)
			}
		}
		return out
	}
	out := api.Preview{Breaks: rows(report.Breaks, true), Denies: rows(report.Denies, true), Opens: rows(report.Opens, false)}
	for i := range report.Unknown {
		out.Unknown = append(out.Unknown, apirow.Edge(byName[uniqueName(&report.Unknown[i])]))
	}
	out.Unused = c.unusedRules()
	return out
}

// explainChanges evaluates the edges that a report lists again, in worlds that give reasons. Most edges need none.
func explainChanges(report *simulate.Report, now *simulate.World, next simulate.World) {
	var listed []simulate.Edge
	for _, x := range slices.Concat(report.Breaks, report.Denies, report.Opens) {
		listed = append(listed, x.Edge)
	}
	if len(listed) > 0 {
		explained := simulate.Compare(now, next, listed)
		report.Breaks, report.Denies, report.Opens = explained.Breaks, explained.Denies, explained.Opens
	}
}

// unusedRules returns the Allow rules of new or changed active policies that no edge of the report needs.
func (c *comparison) unusedRules() (rules []string) {
	changed := map[policy.Key]bool{}
	for _, x := range c.Diff {
		if !x.Shadow && x.After != nil {
			changed[x.Key] = true
		}
	}
	for _, u := range c.report.Unused() {
		if changed[u.Policy] && u.Action == policy.ActionAllow {
			rules = append(rules, u.Rule)
		}
	}
	return rules
}

// uniqueName includes the DNS names, because edges to several names of one address may all be shown as that address.
func uniqueName(e *simulate.Edge) string {
	return apirow.NameOfEdge(e) + " " + strings.Join(e.Names, " ")
}

// withFreeReplicas adds, for each quarantined peer, the replicas of its service that are not quarantined. An edge may
// list one workload in place of all replicas, and its quarantine must not hide that the change breaks the others.
func withFreeReplicas(s *state.State, peers []identity.Peer) []identity.Peer {
	for _, p := range peers {
		if s.QuarantinedPeer(p) == nil {
			continue
		}
		for _, w := range s.View.In(p.Workload.Namespace) {
			if replica := resolve.PodPeer(w); w.Service == p.Workload.Service && s.QuarantinedPeer(replica) == nil {
				peers = append(slices.Clip(peers), replica)
			}
		}
	}
	return peers
}
