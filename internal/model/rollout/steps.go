package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Document is the YAML of one policy.
type Document struct {
	Key  policy.Key
	Text string // the YAML to apply, or to merge into a file

	Rules   []api.ProposedRule // the reasons for what it adds
	Removes []string           // the permissions that it takes from an active policy
	Edit    *api.PolicyText    // if set, this edit is applied instead of Text
	Effect  api.Effect         // of the patch that begins with this document
}

// Change is the content of a step.
type Change struct {
	Docs      []Document
	Mode      string           // the new mode of services or of namespace
	Services  []string         // the services that get the mode as their own
	Raised    []string         // the services that get it from Docs
	Namespace string           // the namespace whose mode label changes, if any
	Shadow    bool             // apply docs as shadows
	Deletes   []api.PolicyName // policies to delete; if set, the other fields are empty
	Accepts   []api.Connection // calls to accept in review
}

// Request returns the request that applies the change.
func (c Change) Request() api.ApplyRequest {
	r := api.ApplyRequest{Shadow: c.Shadow, Message: Signature}
	if len(c.Deletes) > 0 {
		r.Do = api.DoDelete
		r.Names = c.Deletes
	}
	if len(c.Accepts) > 0 {
		r.Decisions = &api.Decisions{Accept: c.Accepts}
	}
	for _, d := range c.Docs {
		if d.Edit != nil {
			r.Edits = append(r.Edits, *d.Edit)
			continue
		}
		r.Files = append(r.Files, api.File{Name: d.Key.Namespace + "-" + d.Key.Name + ".yaml", Data: d.Text})
	}
	if c.Namespace != "" {
		r.ModeLabels = []api.ModeLabel{{Namespace: c.Namespace, Mode: c.Mode}}
	} else if len(c.Services) > 0 {
		r.Mode = c.Mode
		r.Services = c.Services
	}
	return r
}

// planSteps returns the next step of each service. One whose step would cause harm gets a blocker instead.
func (r *Run) planSteps(ctx context.Context) (plan Plan, err error) {
	docs, err := r.documents(ctx, &plan)
	for _, action := range []Action{Update, Revise, Try, TryShadow, Enforce, Promote} {
		if err == nil && action == Enforce {
			err = r.holdUntried(ctx, &plan)
		}
		if err == nil {
			err = r.planStep(ctx, &plan, action, docs)
		}
	}
	return plan, err
}

// documents returns the policies that the next action of each service applies.
func (r *Run) documents(ctx context.Context, plan *Plan) (docs map[string][]Document, err error) {
	docs = map[string][]Document{}
	var intents []api.Rework // the writer gets them together, because each request surveys all nodes
	var owners []*Service
	rules := map[string][]api.ProposedRule{}
	for _, s := range r.Report.Services {
		r.checkMode(ctx, s)

		var intent api.Rework
		switch {
		case s.Next == "" || r.Facts.onlySetsMode(s.Name, s.Next):
		case s.Next == Revise && len(r.Facts.Own(s.Name)) > 0:
			docs[s.Name], err = r.answered(ctx, plan, s)
		case s.Next == Update:
			docs[s.Name], err = r.additions(ctx, plan, s)
		case s.Stage == Shadow:
			intent, rules[s.Name], err = r.promotion(ctx, s.Name)
		default:
			docs[s.Name], intent, err = r.firstPolicies(ctx, s)
		}
		if err != nil {
			return nil, err
		}
		if len(intent.Promote)+len(intent.Create) > 0 {
			intents = append(intents, intent)
			owners = append(owners, s)
		}
	}

	results, err := r.rework(ctx, plan, "", intents...)
	for i, result := range results {
		s := owners[i]
		if result.Obstacle != "" {
			s.Block(nil, Blocker{Reason: "its policy cannot be written: " + result.Obstacle})
		}
		for _, d := range docs[s.Name] {
			rules[s.Name] = append(rules[s.Name], d.Rules...)
		}
		slices.SortStableFunc(result.docs, createdFirst)
		for j, d := range result.docs {
			if d.Edit.Before == "" { // a new policy is merged into its file
				d = Document{Key: d.Key, Text: d.Text}
			}
			if j == 0 {
				d.Rules = result.written(rules[s.Name])
			}
			result.docs[j] = d
		}
		docs[s.Name] = result.docs
	}
	return docs, err
}

// firstPolicies returns the generated policies of a service, and blocks it if there are none. If active policies could be
// in their way, it also returns the intent with which the writer fits them in.
func (r *Run) firstPolicies(ctx context.Context, s *Service) (docs []Document, intent api.Rework, err error) {
	if docs, err = r.generate(ctx, s.Name); err == nil && len(docs) == 0 {
		s.Block(nil, Blocker{Reason: r.Facts.silentReason(), silent: true, Remedies: remedies(r.closing(s.Name))})
	}
	if s.Next == Try {
		r.fold(ctx, &intent, s.Name)
	}
	collides := len(intent.Tidy) > 0 || (s.Mode == enforceMode && s.Next != Try)
	for i, d := range docs {
		docs[i].Rules = r.withoutFalseClaims(d.Rules)
		intent.Create = append(intent.Create, d.Text)
		collides = collides || r.Facts.active(d.Key) != nil
	}
	if !collides {
		intent = api.Rework{}
	}
	return docs, intent, err
}

// onlySetsMode reports whether an action changes the mode of a service and none of its policies.
func (f *Facts) onlySetsMode(service string, action Action) bool {
	return action == Enforce || (action == Try && len(f.Own(service)) > 0)
}

// silentReason returns the reason of the blocker for a service without connections.
func (f *Facts) silentReason() string {
	return "it has no calls to generate a policy from; closing the " + f.Words.Namespace() + " blocks all of its calls"
}

// planStep previews an action for the services that are ready for it, and drops services until the rest is safe.
func (r *Run) planStep(ctx context.Context, plan *Plan, action Action, docs map[string][]Document) error {
	for {
		step, services := r.newStep(plan, action, docs)
		if len(services) == 0 {
			return nil
		}
		if err := r.carryModes(ctx, step); err != nil {
			return err
		}
		p, err := r.Preview(ctx, step)
		if err != nil {
			return err
		}

		held := r.judge(ctx, step, p)
		if len(held) == 0 {
			step.Risks = append(step.Risks, r.risks(p, action)...)
			plan.Steps = append(plan.Steps, step)
			return nil
		}
		for _, s := range services {
			for _, b := range held[s.Name] {
				s.Block(nil, b)
			}
		}
	}
}

// newStep returns the step for an action, and the services that are ready for it. docs has their policies by name.
func (r *Run) newStep(plan *Plan, action Action, docs map[string][]Document) (*Step, []*Service) {
	step := &Step{Action: action, State: Planned, generated: docs}
	c := Change{Mode: actions[action].mode, Shadow: actions[action].shadows}

	var services []*Service
	for _, s := range r.Report.Services {
		if s.Next != action || s.untried {
			continue
		}
		// If two services edit the same policy, only the first edit is taken. The next run takes the second.
		if slices.ContainsFunc(docs[s.Name], c.edits) {
			plan.Waitf("", "%s waits for the next run, because another service edits its policy", r.Facts.Words.Name(s.Name))
			continue
		}
		services = append(services, s)
		step.Services = append(step.Services, s.Name)
		if c.Mode != "" && (c.Mode != s.Mode || s.Stage == Alert) && !r.Facts.Team {
			c.Services = append(c.Services, s.Name)
		}
		if action == Promote {
			for _, p := range r.Facts.shadowsOf(docs[s.Name]) {
				step.Shadows = append(step.Shadows, p.storedName())
			}
		}
		if action == Enforce || (action == Promote && s.Stage == Shadow) {
			step.Rules = append(step.Rules, r.closedDirections(s.Name, docs[s.Name])...)
			step.Scope = append(step.Scope, r.openDirections(s.Name, docs[s.Name])...)
		}
		for _, d := range docs[s.Name] {
			if !slices.ContainsFunc(c.Docs, func(other Document) bool { return other.Key == d.Key }) {
				c.Docs = append(c.Docs, d)
			}
		}
	}
	step.SetChange(c)
	return step, services
}

// SetChange sets the content of a step, and describes it.
func (s *Step) SetChange(c Change) {
	for _, d := range c.Docs {
		s.Rules = append(s.Rules, d.Rules...)
		s.Removes = append(s.Removes, d.Removes...)
		s.Effect.Changes = append(s.Effect.Changes, d.Effect.Changes...)
		s.Effect.Truncated = s.Effect.Truncated || d.Effect.Truncated
		s.Effect.Overridable = s.Effect.Overridable || d.Effect.Overridable
	}
	s.Change = c
	s.Policies = c.text()
}

// SetPreview gives a step the effect and the consequences of its preview.
func (s *Step) SetPreview(p api.Preview) {
	s.Consequences = slices.Clone(impact.Consequences(p))
	for i := range s.Consequences {
		s.Consequences[i].Unintended = false // the daemon has judged a plain request, and a step has its own intent
	}
	if p.Effect != nil {
		s.Effect = *p.Effect
	}
}

// risks returns the warnings to show before a step, in addition to the risks that were accepted.
func (r *Run) risks(p api.Preview, action Action) []string {
	if action == Revise {
		return []string{"the edit applies at once, in the present mode of each service"}
	}
	if !action.completes() && action != Close {
		return nil
	}
	var out []string
	for _, text := range p.Risks {
		out = append(out, r.risk(quoted(text)))
	}
	if r.Facts.Team {
		for _, text := range p.Warnings {
			out = append(out, r.risk(quoted(text)))
		}
		out = append(out, "your role cannot check that the services are ready; "+
			"a call that was not seen will be denied, so first restart each service and run its jobs")
	}
	var learning []string
	for _, s := range r.Report.Services {
		if s.Stage == Learning && len(s.Blockers) > 0 {
			learning = append(learning, s.Name)
		}
	}
	if len(learning) > 0 && action != Close {
		out = append(out, "these services are still learning, and their calls to enforced ones pass only with a rule: "+r.Facts.list(learning))
	}
	return out
}
