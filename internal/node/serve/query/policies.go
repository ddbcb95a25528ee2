package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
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
			out = append(out, api.Policy{
				Kind:      s.Kind,
				Namespace: s.Namespace,
				Name:      s.Name,
				Mode:      "unreadable",
				Source:    state.SourceAPI,
				YAML:      u.Text,
				Selects:   []string{},
				Types:     []string{},
			})
		}
	}
	return out, nil
}

// Modes lists the default mode and the mode of every known service.
func (q *Service) Modes(ctx context.Context) ([]api.ServiceMode, error) {
	table, _ := q.Protection.All(ctx)
	m := table.State.Modes
	view := table.State.View
	active := table.Services()
	past := view.Past(q.Now())
	restrictions := table.Restrictions(past)
	selected, isolated := policyCoverage(table.State, slices.Concat(view.Workloads, past))
	services := directory.Of(q.serviceSnapshot(ctx, view, q.Observer.AllEdges().Edges(), nil))
	workloads := workloadCounts(table.State, services, q.Now())
	lost := m.LostModes(view)
	out := []api.ServiceMode{{Service: desired.AllServices, Mode: m.Default.String(), ByCommand: m.DefaultSet}}
	out[0].ModeOrigin = m.Under(&state.Policies{}).Origin(state.All)
	for _, s := range resolve.SortedServices(workloads) {
		e := cmp.Or(services.Lookup(s), &directory.Entry{})
		row := api.ServiceMode{
			Service:     s.String(),
			DisplayName: apirow.DisplayName(services.Lookup(s)),
			Life:        string(e.Life),
			Mode:        m.Of(s).String(),
			Workloads:   workloads[s],
			Isolated:    slices.Sorted(maps.Keys(isolated[s])),
			ModeOrigin:  m.Origin(s),
			ByCommand:   m.Resolve(s).Source >= state.FromApplication,
			Application: e.Application,
			Project:     e.Project,
			Protection:  active[s].Protection,
			Unconfirmed: active[s].Unconfirmed,

			Restrictions: restrictions[s],
		}
		hasGap := row.Restrictions != nil && row.Restrictions.Gap != ""
		if quarantines := slices.Concat(q.responseLines(s), q.orderLines(s)); len(quarantines) > 0 {
			row.Warnings = quarantines
		} else if e.OnlyNamed && e.Life == directory.Gone {
			row.Warnings = append(row.Warnings, misplacedMode(m, services, s))
		} else if m.Of(s) != policy.Learn && !selected[s] && !willBeSelected(table.State, services, e) {
			row.Warnings = append(row.Warnings, "no policy selects it: everything passes")
		} else if hasGap && m.Of(s) == policy.Enforce && row.Unconfirmed == 0 {
			row.Warnings = append(row.Warnings, "not counted as enforced: "+row.Restrictions.Gap)
		}
		if row.Unconfirmed > 0 {
			row.Warnings = append(row.Warnings, row.Protection.Status+": "+row.Protection.Reason)
		}
		if text := cmp.Or(lost[s], m.IgnoredApplication(s), m.Override(s)); text != "" {
			row.Warnings = append(row.Warnings, text)
		}
		out = append(out, row)
	}
	rollout.SetStages(out, table.State.Policies, view, q.Now())
	return out, nil
}

// misplacedMode describes a mode under a name that is not the stored one. The command that removes it also removes the
// mode of the real service, so it is omitted if that has one.
func misplacedMode(m *state.Modes, services *directory.Directory, s identity.Service) string {
	const text = "it has no effect, because it was stored under the name of a project"
	if m.Resolve(services.Future(s)).Source >= state.FromApplication {
		return text
	}
	return text + "; remove it: " + command.Mode(s.String(), api.ModeDefault).String()
}

// willBeSelected reports whether a policy will select a service that has not run yet, whatever its own labels are.
func willBeSelected(s *state.State, services *directory.Directory, e *directory.Entry) bool {
	if e.Life != directory.Announced {
		return false
	}
	selected, _ := policyCoverage(s, services.Workloads(e.Service))
	return selected[e.Service]
}

// policyCoverage returns the services and applications of workloads that a policy selects, and the directions in
// which each service is isolated.
func policyCoverage(s *state.State,
	workloads []*identity.Workload) (selected map[identity.Service]bool, isolated map[identity.Service]map[string]bool) {
	selected = map[identity.Service]bool{}
	isolated = map[identity.Service]map[string]bool{}
	for _, w := range workloads {
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			policies := s.Policies.Set.About(w, dir)
			if len(policies) > 0 {
				selected[w.Service] = true
				selected[s.Modes.Follows(w.Service)] = true
			}
			if slices.ContainsFunc(policies, func(p *policy.Policy) bool { return p.Isolates(dir) }) {
				if isolated[w.Service] == nil {
					isolated[w.Service] = map[string]bool{}
				}
				isolated[w.Service][dir.String()] = true
			}
		}
	}
	return selected, isolated
}

// workloadCounts returns the number of workloads of each service that Modes lists, which may be 0. A service that is
// gone stays listed for a while, as its mode still applies if it comes back.
func workloadCounts(s *state.State, services *directory.Directory, now time.Time) map[identity.Service]int {
	counts := map[identity.Service]int{}
	followers := map[identity.Service]int{} // workloads of other services that have an application's mode
	for _, w := range s.View.Workloads {
		if sources.IsSharedAddress(w) {
			continue
		}
		if isIdlePod(w) {
			counts[w.Service] += 0 // its service is still listed
			continue
		}
		counts[w.Service]++
		app := s.Modes.Follows(w.Service)
		if _, hasMode := s.Modes.Own[app]; hasMode {
			followers[app]++
		}
	}
	hasMode := map[identity.Service]bool{}
	for _, service := range s.Modes.Named() {
		hasMode[service] = true
	}
	for _, e := range services.All() {
		onlyTrial := e.OnlyNamed && !hasMode[e.Service]
		r := s.View.Remembered(e.Service)
		ranRecently := r != nil && now.Sub(r.Last) < directory.GoneAfter && !strings.HasPrefix(r.Namespace, resolve.ProbePrefix)
		listed := (e.Life != directory.Gone && !onlyTrial) || ranRecently || s.Modes.OwnOf(e.Service) != nil
		if _, running := counts[e.Service]; listed && !running {
			counts[e.Service] = 0
		}
	}
	for app, n := range followers {
		if counts[app] == 0 { // the application has no service of that name
			counts[app] = n
		}
	}
	return counts
}
