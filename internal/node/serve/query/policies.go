package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies lists the active policies and the shadows, with the counts of the nodes in scope.
func (q *Service) Policies(ctx context.Context) ([]api.Policy, error) {
	scope := q.Hub.Scope(ctx)
	counts, err := q.Shadows.Collect(ctx, scope.Node)
	if err != nil {
		return nil, err
	}
	scope.Report(counts.Coverage)
	snap := counts.Policies()
	out := snap.Rows(q.Index.View(), q.Desired.ExpiryNow())
	for i, s := range snap.Refs() {
		if s.Shadow {
			out[i].Shadow = counts.Shadow(s)
		} else {
			out[i].Stats = counts.RuleStats(s.Key)
		}
		if active := counts.Active(s); active.OfNodes > 1 {
			out[i].Force = &active
		}
	}
	for _, u := range q.Desired.Snapshot().Unreadable { // listed so that they can be exported and deleted
		if s, err := state.ParsePolicyRef(u.Key); err == nil && snap.ByRef[s].From == "" {
			out = append(out, api.Policy{Kind: s.Kind, Namespace: s.Namespace, Name: s.Name, Mode: "unreadable", Source: state.SourceAPI, YAML: u.Text,
				Selects: []string{}, Types: []string{}})
		}
	}
	return out, nil
}

// Modes lists the default mode and the mode of every known service.
func (q *Service) Modes(ctx context.Context) ([]api.ServiceMode, error) {
	table, _ := q.Protection.All(ctx)
	m := table.State.Modes
	view := table.State.View
	set := table.State.Policies.Set
	active := table.Services()
	count := map[identity.Service]int{}
	follow := map[identity.Service]int{} // workloads of other services that have an application's mode
	isolated := map[identity.Service]map[string]bool{}
	about := map[identity.Service]bool{} // services that a policy selects
	for i, w := range slices.Concat(view.Workloads, view.Past(q.Now())) {
		app := m.Follows(w.Service)
		if i < len(view.Workloads) && !sources.IsSharedAddress(w) {
			count[w.Service]++
			if _, set := m.Own[app]; set {
				follow[app]++
			}
		}
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			all := set.About(w, dir)
			about[w.Service] = about[w.Service] || len(all) > 0
			about[app] = about[app] || len(all) > 0
			if slices.ContainsFunc(all, func(p *policy.Policy) bool { return p.Isolates(dir) }) {
				if isolated[w.Service] == nil {
					isolated[w.Service] = map[string]bool{}
				}
				isolated[w.Service][dir.String()] = true
			}
		}
	}
	gone := q.Observer.LongGone(q.Observer.Edges())
	for s := range q.Desired.Services() {
		if !gone[s] || m.OwnOf(s) != nil {
			count[s] += 0
		}
	}
	for app, n := range follow {
		if count[app] == 0 { // the application has no service of that name
			count[app] = n
		}
	}
	lost := m.LostModes(view)
	out := []api.ServiceMode{{Service: desired.AllServices, Mode: m.Default.String(), ByCommand: m.DefaultSet}}
	for _, s := range resolve.SortedServices(count) {
		row := api.ServiceMode{Service: s.String(), Mode: m.Of(s).String(), Workloads: count[s], Isolated: slices.Sorted(maps.Keys(isolated[s]))}
		row.ByCommand = m.Resolve(s).Source >= state.FromApplication
		row.Application = servicename.Alias(view, s)
		row.Project = servicename.ProjectOf(view, s)
		if cutOff := q.quarantineRows(s); len(cutOff) > 0 {
			row.Warnings = cutOff
		} else if m.Of(s) != policy.Learn && !about[s] {
			row.Warnings = append(row.Warnings, "no policy selects it: everything passes")
		}
		if row.Protection, row.Unconfirmed = active[s].Protection, active[s].Unconfirmed; row.Unconfirmed > 0 {
			row.Warnings = append(row.Warnings, row.Protection.Status+": "+row.Protection.Reason)
		}
		if text := cmp.Or(lost[s], m.IgnoredApplication(s), m.Override(s)); text != "" {
			row.Warnings = append(row.Warnings, text)
		}
		out = append(out, row)
	}
	return out, nil
}

// quarantineRows describes the local quarantines of one service, or of all for the zero value.
func (q *Service) quarantineRows(of identity.Service) (out []string) {
	for id, set := range q.Desired.Snapshot().Quarantines {
		if w := q.Dataplane.Find(id); w != nil && (of == identity.Service{} || q.Dataplane.ServiceOf(w) == of) {
			out = append(out, w.String()+" "+strings.TrimPrefix(set.Policies()[0].Spec.Reason, "it "))
		}
	}
	slices.Sort(out)
	return out
}
