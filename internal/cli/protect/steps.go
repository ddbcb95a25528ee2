package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// document is the YAML of one policy.
type document struct {
	key       policy.Key
	text      string // the YAML to apply
	generated string // the YAML to merge into a file, which may have manual edits

	rules    []api.ProposedRule   // the reasons for what it adds
	removes  []string             // the permissions that it takes from an active policy
	revision *policyedit.Revision // if set, this edit is applied to the file instead of merging the generated YAML
}

// change is the content of a step.
type change struct {
	docs      []document
	mode      string           // the new mode of services or of namespace
	services  []string         // the services whose mode changes
	namespace string           // the namespace whose mode label changes, if any
	shadow    bool             // apply docs as shadows
	deletes   []api.PolicyName // policies to delete; if set, the other fields are empty
}

func (c change) request() api.ApplyRequest {
	r := api.ApplyRequest{Shadow: c.shadow, Message: "bulkhead protect"}
	if len(c.deletes) > 0 {
		r.Do = api.DoDelete
		r.Names = c.deletes
	}
	for _, d := range c.docs {
		r.Files = append(r.Files, api.File{Name: d.key.Namespace + "-" + d.key.Name + ".yaml", Data: d.text})
	}
	if c.namespace != "" {
		r.ModeLabels = []api.ModeLabel{{Namespace: c.namespace, Mode: c.mode}}
	} else if len(c.services) > 0 {
		r.Mode = c.mode
		r.Services = c.services
	}
	return r
}

// plan determines the steps of the report. A service whose step would cause harm gets a blocker instead.
func (r *run) plan(ctx context.Context) error {
	docs := map[string][]document{}
	for _, s := range r.report.Services {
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
func (r *run) documents(ctx context.Context, s *Service) ([]document, error) {
	switch {
	case s.Next == "" || r.facts.onlySetsMode(s.Name, s.Next):
		return nil, nil
	case s.Next == Revise:
		return r.revisions(ctx, s.Name)
	case s.Next == Update:
		return r.additions(ctx, s)
	}
	docs, err := r.generate(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	if len(docs) == 0 {
		s.block(nil, Blocker{Reason: silent, Commands: r.closeCommands(s.Name)})
	}
	// An active policy with the same name would be one for other workloads, so it must not be replaced.
	for i, d := range docs {
		if docs[i], err = r.facts.underFreeName(d, "-generated"); err != nil {
			return nil, err
		}
	}
	return docs, nil
}

// onlySetsMode reports whether an action changes the mode of a service and none of its policies.
func (f *facts) onlySetsMode(service string, action Action) bool {
	return action == Enforce || (action == Try && len(f.own(service)) > 0)
}

// silent is the reason of the blocker for a service without connections.
const silent = "it has no connections to generate a policy from; closing the namespace isolates it"

// planStep previews an action for the services that are ready for it, and drops services until the rest is safe.
func (r *run) planStep(ctx context.Context, action Action, docs map[string][]document) error {
	for {
		step, services := r.newStep(action, docs)
		if len(services) == 0 {
			return nil
		}
		p, err := r.preview(ctx, step.change.request())
		if err != nil {
			return err
		}
		enforces := action == Enforce || action == Promote || action == Revise
		blocked := r.blockHarmed(services, p, enforces)
		if blocked {
			continue // plan the step again without the blocked services
		}
		step.Risks = r.risks(p, action)
		step.breaks = p.Breaks
		r.report.Steps = append(r.report.Steps, step)
		return nil
	}
}

// newStep returns the step for an action, and the services that are ready for it. docs has their policies by name.
func (r *run) newStep(action Action, docs map[string][]document) (*Step, []*Service) {
	step := &Step{Action: action, State: Planned}
	var c change
	switch action {
	case Try:
		c.mode = alertMode
	case TryShadow:
		c.shadow = true
	case Enforce:
		c.mode = enforceMode
	}
	var services []*Service
	for _, s := range r.report.Services {
		if s.Next != action {
			continue
		}
		services = append(services, s)
		step.Services = append(step.Services, s.Name)
		if c.mode != "" && c.mode != s.Mode && !r.facts.team {
			c.services = append(c.services, s.Name)
		}
		if action == Enforce {
			step.Rules = append(step.Rules, r.closedDirections(s.Name)...)
		}
		// If two services edit the same policy, only the first edit is taken. The next run takes the second.
		for _, d := range docs[s.Name] {
			if !slices.ContainsFunc(c.docs, func(other document) bool { return other.key == d.key }) {
				c.docs = append(c.docs, d)
			}
		}
	}
	step.setChange(c)
	return step, services
}

func (s *Step) setChange(c change) {
	var texts []string
	for _, d := range c.docs {
		texts = append(texts, strings.TrimRight(d.text, "\n")+"\n")
		s.Rules = append(s.Rules, d.rules...)
		s.Removes = append(s.Removes, d.removes...)
	}
	s.change = c
	s.Policies = strings.Join(texts, "---\n")
}

// blockHarmed blocks the services at the ends of the edges that a preview breaks, and all of them if a step that
// enforces has an incomplete preview. It reports whether it blocked any.
func (r *run) blockHarmed(services []*Service, p api.Preview, enforces bool) (blocked bool) {
	for _, s := range services {
		// Forget the risks that were accepted for an earlier preview.
		s.Accepted = slices.DeleteFunc(s.Accepted, func(b Blocker) bool { return b.Risk == riskBreaks || b.Risk == riskIncomplete })
		for _, row := range p.Breaks {
			// A policy can select more services than the one that it was generated for, and so break an edge that touches
			// none of the step's services. Such an edge blocks all of them.
			touchesAny := slices.ContainsFunc(services, func(other *Service) bool { return touches(row.Edge, other.Name) })
			if touches(row.Edge, s.Name) || !touchesAny {
				s.block(r.opts.Accept, Blocker{
					Risk:     riskBreaks,
					Reason:   fmt.Sprintf("the step would break %s: %s", edgeText(row.Edge), row.Reason),
					Commands: r.facts.breakRemedies(row.Edge, r.opts),
					edge:     row.Edge,
				})
			}
		}
		if enforces && len(p.Incomplete) > 0 {
			s.block(r.opts.Accept, Blocker{Risk: riskIncomplete, Reason: "the preview is incomplete: " + strings.Join(p.Incomplete, "; ")})
		}
		blocked = blocked || s.Next == "" // block clears Next unless the risk is accepted
	}
	return blocked
}

// risks returns the warnings to show before a step, in addition to the risks that were accepted.
func (r *run) risks(p api.Preview, action Action) []string {
	if action == Revise {
		return []string{"the edit applies at once, in the present mode of each service"}
	}
	if action != Enforce && action != Promote && action != Close {
		return nil
	}
	out := slices.Clone(p.Risks)
	if r.facts.team {
		out = append(out, p.Warnings...)
		out = append(out, "your role cannot check that the services are ready; "+
			"a connection that was not seen will be denied, so first restart each service and run its jobs")
	}
	var learning []string
	for _, s := range r.report.Services {
		if s.Stage == Learning && len(s.Blockers) > 0 {
			learning = append(learning, s.Name)
		}
	}
	if len(learning) > 0 && action != Close {
		out = append(out, "these services are still learning, and a first call from them to an enforced one will be denied: "+list(learning))
	}
	return out
}
