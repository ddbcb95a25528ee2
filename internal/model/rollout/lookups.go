package rollout

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Signature begins the message of each change that a step makes, by which the policy history tells it from a user's files.
const Signature = "bulkhead protect"

// PlanLookups plans the next step toward restricted DNS lookups for the enforced services of the run: a shadow with the
// names that each has looked up or, once all have one, its promotion. It also says why other services cannot take it.
func (r *Run) PlanLookups(ctx context.Context, now *Facts, seen api.Lookups) (plan Plan, _ error) {
	try := &Step{Action: TryLookups, State: Planned, Change: Change{Shadow: true}}
	restrict := &Step{Action: RestrictLookups, State: Planned, Risks: []string{
		"a name that was not looked up yet will get NXDOMAIN; clients cache addresses, so first restart each service and run its jobs",
	}}

	for _, row := range seen.Services {
		service, err := identity.ParseService(row.Service)
		if err != nil || !r.Opts.Selects(row.Service) {
			continue
		}
		if len(row.Policies) > 0 && row.Problem == "" && (row.Restricted || row.Open == "") {
			now.noteListsByName(&plan, service)
			continue
		}
		if reason := now.lookupObstacle(r.Opts, row, seen.Missing); reason.Text != "" {
			if reason.Text == row.Open { // no user can remove this one
				plan.Notef("DNS stays open for %s: %s", r.Facts.Words.Name(row.Service), reason)
			} else {
				plan.Waitf("", "DNS stays open for %s: %s", r.Facts.Words.Name(row.Service), reason)
			}
			continue
		}

		p, shadow, err := now.listOf(service, row.Names)
		if err != nil {
			plan.Waitf("", "DNS stays open for %s: %v", r.Facts.Words.Name(row.Service), err)
			continue
		}
		names, complete := r.completeList(&plan, row, p.Spec.Lookups.Names, shadow != nil)
		if !complete {
			continue
		}
		p.Spec.Lookups = &policy.Lookups{Names: names}

		step := try
		var own *ActivePolicy
		if shadow != nil {
			step = restrict
		}
		if shadow != nil && len(seen.Missing) == 0 { // a node of v0.5.0 reports no lookups; see [permit.LookupPolicy]
			own = r.homeOfList(ctx, now, row.Service, shadow)
		}
		if err := r.addLookups(step, row.Service, p, shadow, own); err != nil {
			return plan, err
		}
	}

	for _, id := range slices.Sorted(maps.Keys(r.Opts.Answers)) {
		raised := slices.ContainsFunc(plan.Questions, func(q api.Question) bool { return q.ID == id })
		if !raised && strings.HasPrefix(id, lookupsQuestion) {
			plan.Ignoref("the answer to %s has no effect, because that service gets no new list now", r.Facts.question(id))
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

// lookupObstacle returns the reason why a service cannot get a list of names now, if there is one.
func (f *Facts) lookupObstacle(o *Options, row api.ServiceLookups, missing []api.MissingNode) Sentence {
	enforced := slices.ContainsFunc(f.Modes, func(m api.ServiceMode) bool { return m.Service == row.Service && m.Mode == enforceMode })
	switch {
	case !enforced:
		return Sayf("it is not enforced yet; first run protect without --lookups")
	case row.Open != "":
		return quoted(row.Open)
	case row.Problem != "":
		return quoted(row.Problem)
	case len(missing) > 0 && !row.Unaffected && !accepts(o.Accept, RiskIncomplete, row.Service):
		return Sayf("the lookups on %s %s are unknown: %s; to accept that risk, add --accept %s",
			f.Words.Node(), missing[0].Node, quoted(missing[0].Reason), RiskIncomplete)
	case !row.StartSeen:
		remedy := Sayf("only its next run does")
		if restart := f.restarting(row.Service, o.Kubernetes).Advice; len(restart) > 0 {
			remedy = Sayf("only a restart does, such as its next rollout; %s; to restart it now: %s",
				f.RestartCost([]string{row.Service}, o.Kubernetes), Suggestion{Advice: restart[0]})
		}
		return Sayf("its lookups were not seen from its start, and clients cache addresses, so neither waiting nor --accept helps; "+
			"%s; if that does not help, see: %s", remedy, Inspect("bulkhead doctor"))
	}
	return Sentence{}
}

// ownSelector returns the selector of a service's own policy, or nil. A list that has it selects the same workloads,
// also after a rename.
func (f *Facts) ownSelector(service string) (selector *metav1.LabelSelector) {
	for _, p := range f.Own(service) {
		if p.exclusive() && (selector == nil || p.parsed.Isolates(policy.Egress)) {
			selector = &p.parsed.Spec.PodSelector
		}
	}
	return selector
}

// listOf returns the list that is being tried for a service, with its shadow, or else a new one with some names.
func (f *Facts) listOf(service identity.Service, names []string) (policy.Policy, *ActivePolicy, error) {
	p := permit.LookupPolicy(service, f.ownSelector(service.String()), names)
	for i, x := range f.Policies {
		selects := slices.Equal(x.Selects, []string{service.String()})
		if x.Shadow() && selects && !x.wide && permit.IsLookupPolicy(x.parsed) {
			p.Name, p.Spec = x.Key().Name, x.parsed.Spec
			return p, &f.Policies[i], nil
		}
	}
	if slices.ContainsFunc(f.Policies, func(x ActivePolicy) bool { return x.Key() == p.Key() }) {
		return p, nil, fmt.Errorf("another policy has the name %s, and is no list for only this service; delete or rename it", p.Name)
	}
	return p, nil, nil
}

// noteListsByName reports the lists that would not follow a service's own policy through a rename.
func (f *Facts) noteListsByName(plan *Plan, service identity.Service) {
	own := f.ownSelector(service.String())
	if own == nil || own.MatchLabels[identity.ServiceLabel] != "" {
		return
	}
	for _, p := range f.selecting(service.String(), func(p ActivePolicy) bool { return permit.IsLookupPolicy(p.parsed) }) {
		if p.parsed.Spec.PodSelector.MatchLabels[identity.ServiceLabel] != "" {
			plan.Notef("%s selects %s by its name, so a rename would end the restriction; to prevent that, select %s",
				f.Words.Policy(p.Key()), f.Words.Service(service), metav1.FormatLabelSelector(own))
		}
	}
}

// homeOfList returns the own policy of a service that a live step can give the list of a shadow, or nil. A policy that
// may come from a file never gets it, because applying that file again would end the restriction.
func (r *Run) homeOfList(ctx context.Context, now *Facts, service string, shadow *ActivePolicy) *ActivePolicy {
	if r.Opts.Out != "" || (shadow.Source != state.SourceAPI && shadow.Source != state.SourceKubernetes) {
		return nil
	}
	for _, p := range now.Own(service) {
		if !p.exclusive() || p.Kind != policy.KindPolicy || p.Source != shadow.Source || p.parsed.Spec.Lookups != nil {
			continue
		}
		sameWorkloads := reflect.DeepEqual(p.parsed.Spec.PodSelector, shadow.parsed.Spec.PodSelector)
		isTried := func(x ActivePolicy) bool { return x.Shadow() && x.Key() == p.Key() } // its promotion would drop the list
		if sameWorkloads && !slices.ContainsFunc(now.Policies, isTried) && r.Owners.HasNoFile(ctx, p.Key()) {
			return &p
		}
	}
	return nil
}

// addLookups adds the list of one service to a step. shadow is its tried version, if there is one. The list goes into the
// policy own, unless that is nil.
func (r *Run) addLookups(step *Step, service string, p policy.Policy, shadow, own *ActivePolicy) error {
	p.Shadow = true
	tried, triedErr := policy.Marshal(p)
	p.Shadow = false
	active, err := policy.Marshal(p)
	if err := cmp.Or(err, triedErr); err != nil {
		return err
	}

	d := Document{Key: p.Key(), Text: string(active)}
	edit := api.PolicyText{PolicyName: api.PolicyName(p.Key()), After: string(tried)}
	if shadow != nil {
		before := p
		before.Shadow, before.Spec = true, shadow.parsed.Spec
		if tried, err = policy.Marshal(before); err != nil {
			return err
		}
		edit.Before, edit.After = string(tried), string(active)
		step.Shadows = append(step.Shadows, shadow.storedName())
	}
	if r.Opts.Out != "" { // in a file, the policy itself says that it is a shadow
		d.Edit = &edit
	}
	if own != nil {
		marked := *own.parsed
		marked.Annotations = map[string]string{permit.MergedListAnnotation: "true"}
		maps.Copy(marked.Annotations, own.parsed.Annotations)
		text, err := permit.WithLookups(marked, own.YAML, p.Spec.Lookups)
		if err != nil {
			return err
		}
		d = Edited(api.PolicyText{PolicyName: own.storedName(), Before: own.YAML, After: text})
	}
	step.Change.Docs = append(step.Change.Docs, d)
	step.Services = append(step.Services, service)
	if names := p.Spec.Lookups.Names; len(names) > 0 {
		step.Scope = append(step.Scope, r.Facts.Words.Name(service)+" may also look up "+strings.Join(names, ", "))
	}
	return nil
}
