package rollout

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Every step is judged twice: before it is shown, when a consequence that it does not intend becomes a blocker with a
// remedy, and before it is applied, when only those that the user has accepted may remain.

// Request returns the request that applies a step.
func (s *Step) Request() api.ApplyRequest {
	request := s.Change.Request()
	request.Shadows = s.Shadows
	return request
}

// Preview previews a step.
func (r *Run) Preview(ctx context.Context, step *Step) (api.Preview, error) {
	request := step.Request()
	if edits := request.Edits; r.Opts.Out != "" && len(edits) > 0 {
		// An edited file will replace the active policy, whichever version it started from.
		request.Edits = nil
		for _, e := range edits {
			e.Before = cmp.Or(r.Facts.active(policy.Key(e.PolicyName)), &ActivePolicy{}).YAML
			if e.Before != e.After {
				request.Edits = append(request.Edits, e)
			}
		}
		if actions[step.Action].shadows || len(request.Edits)+len(request.Files)+len(request.Services) == 0 {
			return api.Preview{}, nil
		}
	}
	return r.Advisor.Preview(ctx, request)
}

// Unintended returns the consequences of a preview that hold a step back.
func (r *Run) Unintended(ctx context.Context, step *Step, p api.Preview) []api.Consequence {
	kinds := maps.Clone(actions[step.Action].intends)
	if r.editsUnapplied(step) { // the steps that wrote those files have intended this
		maps.Copy(kinds, impact.Kinds{enforces: anywhere, isolates: anywhere, restrictsLookups: anywhere, closesNode: anywhere})
	}
	return impact.Judge(impact.Consequences(p), impact.Intent{
		Kinds:     kinds,
		IsOwn:     func(service string) bool { return slices.Contains(step.Services, service) },
		IsStopped: r.Facts.isStopped,
		Accepts: func(c api.Consequence) bool {
			wasAccepted := slices.ContainsFunc(step.accepted, func(o api.Consequence) bool {
				coversService := o.Service == "" || o.Service == c.Service
				return o.Kind == c.Kind && coversService && (c.Call == nil || SameEdge(*o.Call, *c.Call))
			})
			isAnswered := false
			if c.Kind == breaks || c.Kind == breaksPlanned {
				isAnswered, _ = r.decidedAgainst(ctx, *c.Call)
			}
			return wasAccepted || isAnswered || (step.expects != nil && step.expects(c))
		},
	})
}

// editsUnapplied reports whether a step edits a file that is ahead of its active policy. Its preview then includes the
// difference.
func (r *Run) editsUnapplied(step *Step) bool {
	return r.Opts.Out != "" && slices.ContainsFunc(step.Change.Docs, func(d Document) bool {
		if d.Edit == nil {
			return false
		}
		file, active := ParseOne(d.Edit.Before), r.Facts.active(d.Key)
		return file != nil && !file.Shadow &&
			(active == nil || !policytext.SameRules(file, active.parsed) || file.WorkloadMode() != active.parsed.WorkloadMode())
	})
}

// isStopped reports whether no workload of a service runs.
func (f *Facts) isStopped(service string) bool {
	m := f.ModeOf(service)
	return m.Workloads == 0 && m.Life != string(directory.Running)
}

// judge returns the blockers that a preview gives to the services of a step, by name. Those of a step without services
// have the empty name. If there are none, the step is admitted, and takes its effect and consequences from the preview.
func (r *Run) judge(ctx context.Context, step *Step, p api.Preview) (held map[string][]Blocker) {
	held = map[string][]Blocker{}
	accepted := map[string][]Blocker{}
	unintended := r.Unintended(ctx, step, p)
	for _, c := range unintended {
		for _, service := range r.causing(step, c) {
			b, list := r.blockerFor(ctx, step, &p, service, c), held
			if accepts(r.Opts.Accept, b.Risk, service) {
				list = accepted
			}
			if !slices.ContainsFunc(list[service], func(o Blocker) bool { return o.Reason == b.Reason }) {
				list[service] = append(list[service], b)
			}
		}
	}
	if len(held) > 0 {
		return held
	}

	step.admitted, step.accepted = true, unintended
	step.SetPreview(p)
	for _, s := range r.Report.Services {
		s.Accepted = append(s.Accepted, accepted[s.Name]...)
		delete(accepted, s.Name)
	}
	for _, service := range slices.Sorted(maps.Keys(accepted)) { // the report has no row that could list them
		for _, b := range accepted[service] {
			step.Risks = append(step.Risks, "accepted: "+b.Reason)
		}
	}
	return nil
}

// Admit judges a step as a whole, unless its planner has done so. It returns the reasons to wait, if there are any.
func (r *Run) Admit(ctx context.Context, step *Step, p api.Preview) (plan Plan) {
	if step.admitted {
		return plan
	}
	held := r.judge(ctx, step, p)
	for _, service := range slices.Sorted(maps.Keys(held)) {
		r.checkAdvised(ctx, advisedIn(held[service]))
		for _, b := range held[service] {
			format, args := "%s", []any{b.Sentence()}
			for i, a := range b.Advice {
				format += []string{"; run: %s", "; or: %s"}[min(i, 1)]
				args = append(args, Suggestion{Advice: a})
			}
			if b.Risk != "" {
				format += "; to accept the risk: %s"
				args = append(args, r.Accepting(b.Risk, strings.Fields(service)...))
			}
			plan.Commands = command.Merge(plan.Commands, b.Commands...)
			plan.Waitf("", format, args...)
		}
	}
	return plan
}

// causing returns the services of a step that a consequence holds back. If it points to none of them, as when a policy
// selects more than the service that it was generated for, it holds back all.
func (r *Run) causing(step *Step, c api.Consequence) []string {
	services := slices.DeleteFunc(slices.Clone(step.Services), func(service string) bool {
		switch {
		case c.Call != nil:
			return !touches(*c.Call, service)
		case c.Kind == incomplete:
			return service != c.Service
		case c.Kind == endsEnforcement:
			return r.Facts.ModeOf(service).Mode != enforceMode
		}
		return !slices.ContainsFunc(step.generated[service], func(d Document) bool { return d.Key.String() == c.Cause })
	})
	switch {
	case len(services) > 0:
		return services
	case len(step.Services) > 0:
		return step.Services
	}
	return []string{""}
}

// accepts reports whether the values of --accept cover a risk of a service.
func accepts(values []string, risk, service string) bool {
	return risk != "" && (slices.Contains(values, risk) || slices.Contains(values, risk+":"+service))
}
