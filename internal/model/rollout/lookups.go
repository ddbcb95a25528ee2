package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PlanLookups plans the next step toward restricted DNS lookups for the enforced services of the run: a shadow with the
// names that each has looked up or, once all have one, its promotion. It also says why other services cannot take it.
func (r *Run) PlanLookups(now *Facts, seen api.Lookups) (plan Plan, _ error) {
	try := &Step{Action: TryLookups, State: Planned, Change: Change{Shadow: true}}
	restrict := &Step{Action: RestrictLookups, State: Planned, Risks: []string{
		"a name that was not looked up yet will get NXDOMAIN; clients cache addresses, so first restart each service and run its jobs",
	}}

	for _, row := range seen.Services {
		service, err := identity.ParseService(row.Service)
		if err != nil || !r.Opts.Selects(row.Service) || (len(row.Policies) > 0 && row.Problem == "") {
			continue
		}
		p := permit.LookupPolicy(service, nil, row.Names)
		step, shadow := try, ActivePolicy{}
		obstacles := r.lookupObstacles(now, row, seen.Missing)
		if i := slices.IndexFunc(now.Policies, func(x ActivePolicy) bool { return x.Key() == p.Key() }); i >= 0 {
			step, shadow = restrict, now.Policies[i]
			if tried := ParseOne(shadow.YAML); shadow.Shadow() && permit.IsLookupPolicy(tried) {
				p.Spec = tried.Spec
			} else if len(obstacles) == 0 {
				obstacles = []string{fmt.Sprintf("another policy has the name %s; rename it", p.Name)}
			}
		}

		for _, text := range obstacles {
			if text == row.Open { // no user can remove this one
				plan.Notef("DNS stays open for %s: %s", row.Service, text)
			} else {
				plan.Waitf("", "DNS stays open for %s: %s", row.Service, text)
			}
		}
		if len(obstacles) == 0 {
			if err := r.addLookups(step, row.Service, p, shadow); err != nil {
				return plan, err
			}
		}
	}

	for _, step := range []*Step{try, restrict} {
		if len(step.Services) > 0 {
			step.SetChange(step.Change)
			plan.Steps = []*Step{step}
			break
		}
	}
	return plan, nil
}

// lookupObstacles returns the reasons why the names of a service cannot be restricted now.
func (r *Run) lookupObstacles(now *Facts, row api.ServiceLookups, missing []api.MissingNode) (out []string) {
	enforced := slices.ContainsFunc(now.Modes, func(m api.ServiceMode) bool { return m.Service == row.Service && m.Mode == enforceMode })
	accepts := func(risk string) bool {
		return slices.Contains(r.Opts.Accept, risk) || slices.Contains(r.Opts.Accept, risk+":"+row.Service)
	}
	switch {
	case !enforced:
		out = []string{"it is not enforced yet"}
	case row.Open != "":
		return []string{row.Open}
	case row.Problem != "":
		out = []string{row.Problem}
	case len(missing) > 0 && !accepts(RiskIncomplete):
		out = []string{fmt.Sprintf("the lookups on node %s are unknown: %s", missing[0].Node, missing[0].Reason)}
	case !row.StartSeen:
		out = []string{"its lookups were not seen from its start; restart it, and if that does not help: bulkhead doctor"}
	case !accepts(RiskBreaks):
		const maxListed = 5
		for _, name := range row.Requested[:min(len(row.Requested), maxListed)] {
			out = append(out, fmt.Sprintf("it also looked up %s; to deny that, add --accept %s:%s; to allow it: %s",
				name, RiskBreaks, row.Service, command.Allow(command.AfterLookup(row.Service, name))))
		}
	}
	return out
}

// addLookups adds the policy of one service to a step. shadow is its tried version, if there is one.
func (r *Run) addLookups(step *Step, service string, p policy.Policy, shadow ActivePolicy) error {
	p.Shadow = true
	tried, triedErr := policy.Marshal(p)
	p.Shadow = false
	active, err := policy.Marshal(p)
	if err := cmp.Or(err, triedErr); err != nil {
		return err
	}

	d := Document{Key: p.Key(), Text: string(active)}
	edit := api.PolicyText{PolicyName: api.PolicyName(p.Key()), After: string(tried)}
	if step.Action == RestrictLookups {
		edit.Before, edit.After = string(tried), string(active)
		step.Shadows = append(step.Shadows, api.PolicyName{Kind: shadow.Kind, Namespace: shadow.Namespace, Name: shadow.Name})
	}
	if r.Opts.Out != "" { // in a file, the policy itself says that it is a shadow
		d.Edit = &edit
	}
	step.Change.Docs = append(step.Change.Docs, d)
	step.Services = append(step.Services, service)
	if names := p.Spec.Lookups.Names; len(names) > 0 {
		step.Scope = append(step.Scope, service+" may also look up "+strings.Join(names, ", "))
	}
	return nil
}
