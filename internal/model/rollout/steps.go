package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Document is the YAML of one policy.
type Document struct {
	Key       policy.Key
	Text      string // the YAML to apply
	Generated string // the YAML to merge into a file, which may have manual edits

	Rules   []api.ProposedRule // the reasons for what it adds
	Removes []string           // the permissions that it takes from an active policy
	Edit    *api.PolicyText    // if set, this edit is applied instead of Text and Generated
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
}

// Request returns the request that applies the change.
func (c Change) Request() api.ApplyRequest {
	r := api.ApplyRequest{Shadow: c.Shadow, Message: "bulkhead protect"}
	if len(c.Deletes) > 0 {
		r.Do = api.DoDelete
		r.Names = c.Deletes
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

// planSteps determines the steps of the report. A service whose step would cause harm gets a blocker instead.
func (r *Run) planSteps(ctx context.Context) error {
	docs := map[string][]Document{}
	for _, s := range r.Report.Services {
		r.checkMode(ctx, s)
		var err error
		if docs[s.Name], err = r.documents(ctx, s); err != nil {
			return err
		}
	}
	for _, action := range []Action{Update, Revise, Try, TryShadow, Enforce, Promote} {
		if err := r.planStep(ctx, action, docs); err != nil {
			return err
		}
	}
	return nil
}

// documents returns the policies that the next action of a service applies. It blocks a service for which none can be
// generated.
func (r *Run) documents(ctx context.Context, s *Service) ([]Document, error) {
	switch {
	case s.Next == "" || r.Facts.onlySetsMode(s.Name, s.Next):
		return nil, nil
	case s.Next == Revise && len(r.Facts.Own(s.Name)) > 0:
		return r.answered(ctx, s)
	case s.Next == Update:
		return r.additions(ctx, s)
	case s.Stage == Shadow:
		return r.promotions(ctx, s.Name)
	}
	docs, err := r.generate(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	if len(docs) == 0 {
		s.Block(nil, Blocker{Reason: silent, Commands: r.closeCommands(s.Name)})
	}
	// An active policy with the same name would be one for other workloads, so it must not be replaced.
	for i, d := range docs {
		d.Rules = r.withoutFalseClaims(d.Rules)
		if docs[i], err = r.Facts.UnderFreeName(d, "-generated"); err != nil {
			return nil, err
		}
	}
	return docs, nil
}

// onlySetsMode reports whether an action changes the mode of a service and none of its policies.
func (f *Facts) onlySetsMode(service string, action Action) bool {
	return action == Enforce || (action == Try && len(f.Own(service)) > 0)
}

// silent is the reason of the blocker for a service without connections.
const silent = "it has no connections to generate a policy from; closing the namespace isolates it"

// planStep previews an action for the services that are ready for it, and drops services until the rest is safe.
func (r *Run) planStep(ctx context.Context, action Action, docs map[string][]Document) error {
	for {
		step, services := r.newStep(action, docs)
		if len(services) == 0 {
			return nil
		}
		if err := r.carryModes(ctx, step, docs); err != nil {
			return err
		}
		p, err := r.Preview(ctx, step.Change.Request())
		if err != nil {
			return err
		}
		enforces := action == Enforce || action == Promote || action == Revise
		blocked := r.blockHarmed(services, p, enforces)
		if blocked {
			continue // plan the step again without the blocked services
		}
		if action == Revise && p.Effect != nil { // a service's first policy does not come from a patch
			step.Effect = *p.Effect
		}
		step.Risks = r.risks(p, action)
		step.Breaks = p.Breaks
		r.Report.Steps = append(r.Report.Steps, step)
		return nil
	}
}

// newStep returns the step for an action, and the services that are ready for it. docs has their policies by name.
func (r *Run) newStep(action Action, docs map[string][]Document) (*Step, []*Service) {
	step := &Step{Action: action, State: Planned}
	var c Change
	switch action {
	case Try:
		c.Mode = alertMode
	case TryShadow:
		c.Shadow = true
	case Enforce:
		c.Mode = enforceMode
	}
	var services []*Service
	for _, s := range r.Report.Services {
		if s.Next != action {
			continue
		}
		// If two services edit the same policy, only the first edit is taken. The next run takes the second.
		if slices.ContainsFunc(docs[s.Name], c.edits) {
			r.Undecided = true
			continue
		}
		services = append(services, s)
		step.Services = append(step.Services, s.Name)
		if c.Mode != "" && c.Mode != s.Mode && !r.Facts.Team {
			c.Services = append(c.Services, s.Name)
		}
		if action == Promote {
			for _, p := range r.Facts.shadowsOf(docs[s.Name]) {
				step.Shadows = append(step.Shadows, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
			}
		}
		if action == Enforce || (action == Promote && s.Stage == Shadow) {
			step.Rules = append(step.Rules, r.closedDirections(s.Name, docs[s.Name])...)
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
	}
	s.Change = c
	s.Policies = c.text()
}

// blockHarmed blocks the services at the ends of the edges that a preview breaks, and all of them if a step that
// enforces has an incomplete preview. It reports whether it blocked any.
func (r *Run) blockHarmed(services []*Service, p api.Preview, enforces bool) (blocked bool) {
	for _, s := range services {
		// Forget the risks that were accepted for an earlier preview.
		s.Accepted = slices.DeleteFunc(s.Accepted, func(b Blocker) bool { return b.Risk == RiskBreaks || b.Risk == RiskIncomplete })
		for _, row := range p.Breaks {
			// A policy can select more services than the one that it was generated for, and so break an edge that touches
			// none of the step's services. Such an edge blocks all of them.
			touchesAny := slices.ContainsFunc(services, func(other *Service) bool { return touches(row.Edge, other.Name) })
			if touches(row.Edge, s.Name) || !touchesAny {
				remedies := r.Facts.breakRemedies(row.Edge, r.Opts)
				if s.Stage == Shadow && remedies == nil {
					remedies = r.shadowRemedies(row.Edge)
				}
				s.Block(r.Opts.Accept, Blocker{
					Risk:     RiskBreaks,
					Reason:   fmt.Sprintf("the step would break %s: %s", EdgeText(row.Edge), row.Reason),
					Commands: remedies,
					Edge:     row.Edge,
				})
			}
		}
		if enforces && len(p.Incomplete) > 0 {
			s.Block(r.Opts.Accept, Blocker{Risk: RiskIncomplete, Reason: "the preview is incomplete: " + strings.Join(p.Incomplete, "; ")})
		}
		blocked = blocked || s.Next == "" // block clears Next unless the risk is accepted
	}
	return blocked
}

// risks returns the warnings to show before a step, in addition to the risks that were accepted.
func (r *Run) risks(p api.Preview, action Action) []string {
	if action == Revise {
		return []string{"the edit applies at once, in the present mode of each service"}
	}
	if action != Enforce && action != Promote && action != Close {
		return nil
	}
	out := slices.Clone(p.Risks)
	if r.Facts.Team {
		out = append(out, p.Warnings...)
		out = append(out, "your role cannot check that the services are ready; "+
			"a connection that was not seen will be denied, so first restart each service and run its jobs")
	}
	var learning []string
	for _, s := range r.Report.Services {
		if s.Stage == Learning && len(s.Blockers) > 0 {
			learning = append(learning, s.Name)
		}
	}
	if len(learning) > 0 && action != Close {
		out = append(out, "these services are still learning, and their calls to enforced ones pass only with a rule: "+List(learning))
	}
	return out
}
