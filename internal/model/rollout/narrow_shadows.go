package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// narrowShadows is the shadows that try narrower policies for some services. They depend on each other, so they are promoted
// together.
type narrowShadows struct {
	shadows  []ActivePolicy
	services []string

	settles   []string // the IDs of the questions whose answers it tries
	retracted bool     // an answer of this run contradicts it
}

// tries returns what a shadow of a narrowing tries. It is zero for any other policy.
func (p ActivePolicy) tries() permit.Tried {
	if p.parsed == nil || !p.Shadow() {
		return permit.Tried{}
	}
	return permit.TriedBy(p.parsed)
}

// findNarrowShadows returns the groups of shadows that concern the services of the run.
func (r *Run) findNarrowShadows() (out []*narrowShadows) {
	byGroup := map[string]*narrowShadows{}
	for _, p := range r.Facts.Policies {
		group := p.tries().Group
		if group == "" {
			continue
		}
		if byGroup[group] == nil {
			byGroup[group] = &narrowShadows{}
			out = append(out, byGroup[group])
		}
		byGroup[group].shadows = append(byGroup[group].shadows, p)
		byGroup[group].services = ordered.Union(byGroup[group].services, p.Selects)
	}
	return slices.DeleteFunc(out, func(t *narrowShadows) bool { return !slices.ContainsFunc(t.services, r.Opts.Selects) })
}

// choiceFor returns the choice for a question that the shadows try, or "". A policy also has a shadow if it only receives
// the replacements for the rules of another.
func (t *narrowShadows) choiceFor(w *excessQuestion) string {
	for _, shadow := range t.shadows {
		for _, x := range w.policies {
			switch {
			case policy.Key(x.PolicyName) != shadow.Key():
			case shadow.tries().Removes:
				return removeChoice
			case len(without(permissionsOf(x), reasons.Allowed(shadow.parsed))) > 0:
				return narrowChoice
			}
		}
		if slices.ContainsFunc(w.open, shadow.parsed.Isolates) && slices.Contains(shadow.Selects, w.Service) {
			return narrowChoice
		}
	}
	return ""
}

// planNarrowed returns the step that makes the narrower policies active, or that deletes their shadows.
func (r *Run) planNarrowed(ctx context.Context, t *narrowShadows, busy map[string]bool) (plan Plan, err error) {
	step := &Step{State: Planned, Services: t.services, settles: t.settles}
	for _, shadow := range t.shadows {
		step.Shadows = append(step.Shadows, shadow.storedName())
	}
	discard := func() (Plan, error) {
		if r.Opts.Out == "" {
			c := Change{Deletes: step.Shadows, Shadow: true}
			plan.Steps = append(plan.Steps, &Step{Action: Discard, State: Planned, Services: t.services, Change: c})
		}
		return plan, nil
	}

	intent, changed := r.Facts.adoption(t)
	switch {
	case slices.ContainsFunc(t.services, func(service string) bool { return !r.Opts.Selects(service) }):
		plan.Notef("narrower policies are being tried for further services; to continue: %s", r.Facts.Protecting(t.services))
		return plan, nil
	case t.retracted || t.differsFrom(r.Opts.Answers) || r.admitsRefusedClient(ctx, t):
		plan.Waitf("", "your answer differs from the one that is being tried for %s; "+
			"once the policies that try it are deleted, the next run applies it and asks the other questions again", r.Facts.list(t.services))
		return discard()
	case slices.ContainsFunc(t.services, func(service string) bool { return busy[service] }):
		plan.Waitf("", "the narrower policies of %s wait for the other changes of these services", r.Facts.list(t.services))
		return plan, nil
	case changed != "":
		plan.Waitf("", "%s has changed since a narrower version was tried; if it is still wide, the next run asks again", changed)
		return discard()
	}

	for _, service := range t.services {
		accepted, _, err := r.accepted(ctx, service)
		if err != nil {
			return plan, err
		}
		// An answer that v0.7.0 recorded at an open end has no rule, and neither has a shadow that is older than it.
		answered, _, err := r.splitAnswerRules(ctx, service)
		if err != nil {
			return plan, err
		}
		intent.Add = slices.Concat(intent.Add, accepted, answered)
	}
	results, err := r.rework(ctx, &plan, "", intent)
	switch {
	case err != nil:
		return plan, err
	case results[0].Obstacle != "":
		plan.Waitf("", "the policies of %s cannot be narrowed: %s", r.Facts.list(t.services), results[0].Obstacle)
		return plan, nil
	case len(results[0].docs) == 0:
		return discard()
	}

	step.Adds = results[0].Added
	step.Risks = r.strandedRisk(results[0].Stranded)
	words := r.Facts.Words
	for _, shadow := range t.shadows {
		before := cmp.Or(r.Facts.active(shadow.Key()), &ActivePolicy{}).YAML
		removed := without(permissionsIn(before), reasons.Allowed(shadow.parsed))
		for _, x := range removed {
			step.Removes = append(step.Removes, fmt.Sprintf("%s (%s)", exposure.Describe(words.directory, r.Facts.list(shadow.Selects), x), words.Policy(shadow.Key())))
		}
		if shadow.wide && len(removed) > 0 && !shadow.tries().Removes {
			step.Risks = append(step.Risks, fmt.Sprintf(futureWorkloads, words.Policy(shadow.Key()), words.Pod()))
		}
	}
	err = r.finishNarrowing(ctx, &plan, step, results[0].docs)
	return plan, err
}

// admitsRefusedClient reports whether a shadow has a rule for an unidentified client that an answer denies. A script can
// begin to try them without that answer, so the shadow need not record another one.
func (r *Run) admitsRefusedClient(ctx context.Context, t *narrowShadows) bool {
	for _, shadow := range t.shadows {
		allowed := reasons.Allowed(shadow.parsed)
		for _, service := range shadow.Selects {
			questions, _ := r.questionsOf(ctx, service) // the steps that need them report the error
			for _, q := range questions {
				if slices.ContainsFunc(allowed, func(x reasons.Permission) bool { return refusesUnidentified(q, x) }) {
					return true
				}
			}
		}
	}
	return false
}

// adoption returns the intent that promotes the shadows. If its result no longer applies, changed says where.
func (f *Facts) adoption(t *narrowShadows) (intent api.Rework, changed string) {
	for _, shadow := range t.shadows {
		active, tried := cmp.Or(f.active(shadow.Key()), &ActivePolicy{}), shadow.tries()
		switch {
		case !tried.IsComplete(len(t.shadows)):
			return intent, "a policy of " + f.list(t.services)
		case tried.StartsFrom(active.parsed):
			added := without(reasons.Allowed(shadow.parsed), permissionsIn(active.YAML))
			intent.Promote = append(intent.Promote, api.Promotion{PolicyName: api.PolicyName(shadow.Key()), Generated: reasons.Keys(added)})
		case active.parsed == nil && tried.Removes, active.parsed != nil && policytext.SameRules(active.parsed, shadow.parsed):
			// The owner of the policy has made the change.
		default:
			return intent, f.Words.Policy(shadow.Key())
		}
	}
	return intent, ""
}

// finishNarrowing adds the step that makes narrower policies active, unless a service is not ready or a connection needs a
// decision.
func (r *Run) finishNarrowing(ctx context.Context, plan *Plan, step *Step, edits []Document) error {
	step.Action = Narrow
	if err := r.setEdits(ctx, step, edits); err != nil {
		return err
	}
	p, err := r.Preview(ctx, step)
	if api.HasCode(err, api.Conflict) { // a file of the daemon defines one of the policies
		remedy := Sayf("to try the narrower policies as shadows, omit --out")
		if len(step.Shadows) > 0 {
			remedy = Sayf("check what the shadows would deny, then copy their rules by hand, the added ones first; see: %s",
				Inspect("bulkhead policy get -n "+quote.Shell(step.Shadows[0].Namespace)+" -o yaml"))
		}
		plan.Waitf("", "%v; %s", err, remedy)
		return nil
	}
	if err != nil {
		return err
	}

	held := r.judge(ctx, step, p)
	waiting := len(held) > 0
	if waiting && !slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return len(held[s.Name]) > 0 }) {
		plan.Add(r.Admit(ctx, step, p)) // no row of the report would show the reasons
	}

	for _, s := range r.Report.Services {
		if !slices.Contains(step.Services, s.Name) {
			continue
		}
		// Other steps of the service are planned already, and these blockers do not hold them back.
		gate := Service{Name: s.Name, Blockers: held[s.Name]}
		for _, b := range r.unreadyToNarrow(s.Name) {
			gate.Block(r.Opts.accepted(), b)
		}
		s.Accepted = append(s.Accepted, gate.Accepted...)
		s.Narrowing = append(s.Narrowing, gate.Blockers...)
		waiting = waiting || len(gate.Blockers) > 0
	}
	if waiting || r.endangersOtherEngine(plan, step) {
		return nil
	}

	for _, service := range step.Services { // a step that enforces it says which directions stay open
		open, stillOpen := r.openDirections(service, nil), r.openDirections(service, edits)
		for _, other := range r.Report.Steps {
			other.Scope = slices.DeleteFunc(other.Scope, func(s string) bool { return slices.Contains(open, s) && !slices.Contains(stillOpen, s) })
		}
	}
	step.Risks = append(step.Risks, r.risks(p, Promote)...)
	if r.Opts.Kubernetes && r.Opts.Out != "" && len(step.Change.Docs) > 1 && len(step.Adds) > 0 {
		step.Risks = append(step.Risks, "kubectl and GitOps controllers write one policy at a time, so a call whose rule moves to another policy "+
			"can be cut off in between; apply the files that gain rules first")
	}
	for _, end := range p.Opened {
		step.Risks = append(step.Risks, "no policy would isolate the "+end)
	}
	plan.Steps = append(plan.Steps, step)
	return nil
}

// unreadyToNarrow returns the reasons to believe that a service needs more of its wide rules than was seen.
func (r *Run) unreadyToNarrow(service string) []Blocker {
	if r.Facts.Team {
		return nil
	}
	m := r.Facts.ModeOf(service)
	m.Service = service
	return r.Facts.unready(m, r.Opts)
}

// endangersOtherEngine reports whether another engine would see a NetworkPolicy lose its rules. It would then deny every
// call that was not learned, whatever Bulkhead's modes and policies allow later.
func (r *Run) endangersOtherEngine(plan *Plan, step *Step) bool {
	if !slices.ContainsFunc(step.Change.Docs, func(d Document) bool { return d.Key.Kind == policy.KindNetworkPolicy }) {
		return false
	}
	obstacle := r.Facts.engineObstacle()
	if obstacle != "" {
		plan.Waitf("", "%s", obstacle)
	}
	return obstacle != ""
}

// engineObstacle names an engine that is known to enforce NetworkPolicies too, with the remedy, or returns "".
func (f *Facts) engineObstacle() string {
	for _, engine := range f.engines {
		if !engine.Assumed {
			return fmt.Sprintf("the NetworkPolicies are not narrowed, because %s enforces them without Bulkhead's policies; %s",
				engine.Name, apirow.OtherEngineRemedy(engine))
		}
	}
	return ""
}
