package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Edited returns the document for an edit of an active policy.
func Edited(e api.PolicyText) Document {
	return Document{Key: policy.Key(e.PolicyName), Text: e.After, Edit: &e}
}

func editedAll(edits []api.PolicyText) (docs []Document) {
	for _, e := range edits {
		docs = append(docs, Edited(e))
	}
	return docs
}

// addNotes adds the notes of a patch. One about a decision without effect is a reason to wait.
func (p *Plan) addNotes(patch *api.Patch) {
	p.quoteCommands(patch)
	for _, text := range patch.Notes {
		if slices.Contains(patch.Pending, text) {
			p.Waitf("", "%s", quoted(text))
		} else {
			p.Notef("%s", quoted(text))
		}
	}
}

// Deletes reports whether the document is an edit that deletes its policy.
func (d Document) Deletes() bool { return d.Edit != nil && d.Edit.After == "" }

// Patch has the writer turn an intent into documents, for the active policies or for the output directory. Its notes go
// into a plan.
func (r *Run) Patch(ctx context.Context, plan *Plan, intent api.PatchRequest) (docs []Document, p api.Patch, err error) {
	p, err = r.Advisor.Patch(ctx, intent, r.Opts.Out)
	plan.addNotes(&p)
	docs = editedAll(p.Edits)
	if len(docs) > 0 {
		docs[0].Effect = p.Effect
	}
	return docs, p, err
}

// reworked is the writer's result for one intent.
type reworked struct {
	api.Reworked
	docs   []Document
	effect api.Effect // of all intents of the request
}

// rework has the writer make some intents, for the files of a directory or, without one, for the active policies. It notes
// the generated rules that were withheld.
func (r *Run) rework(ctx context.Context, plan *Plan, dir string, intents ...api.Rework) (out []reworked, err error) {
	if len(intents) == 0 {
		return nil, nil
	}
	p, err := r.Advisor.Patch(ctx, api.PatchRequest{Reworks: intents}, dir)
	plan.addNotes(&p)
	edits := map[api.PolicyName]api.PolicyText{}
	for _, e := range p.Edits {
		edits[e.PolicyName] = e
	}

	for _, result := range p.Reworked {
		x := reworked{Reworked: result, effect: p.Effect}
		x.Obstacle = quote.Text(x.Obstacle)
		for _, name := range result.Policies {
			if e, changed := edits[name]; changed {
				x.docs = append(x.docs, Edited(e))
			}
		}
		for _, rule := range patch.Rules(api.Effect{Changes: result.Withheld}) {
			note := plan.Notef
			if rule.Peer == rule.Service { // the plan does not list this inferred call
				note = plan.Detailf
			}
			note("%s gets no rule, because the active policies deny it", quote.Text(proposal.Line(proposal.Shown(rule, r.Facts.Words.End))))
		}
		out = append(out, x)
	}
	return out, err
}

// written returns the reasons for generated rules, without the ports for which the writer has withheld them.
func (x *reworked) written(rules []api.ProposedRule) (out []api.ProposedRule) {
	for _, rule := range rules {
		ports := slices.DeleteFunc(slices.Clone(rule.Ports), func(port string) bool {
			return slices.ContainsFunc(x.Withheld, func(c api.PermissionChange) bool {
				return c.Service == rule.Service && c.Direction == rule.Direction && c.Peer == rule.Peer && c.Gains == port
			})
		})
		if len(ports) > 0 || len(rule.Ports) == 0 {
			rule.Ports = ports
			out = append(out, rule)
		}
	}
	return out
}

// additions returns the edits that allow the accepted connections and the upstreams of a service, and nothing else.
func (r *Run) additions(ctx context.Context, plan *Plan, s *Service) ([]Document, error) {
	intent := api.PatchRequest{Accepted: []string{s.Name}}
	docs, p, err := r.Patch(ctx, plan, intent)
	if err != nil {
		return nil, err
	}
	for _, text := range p.Obstacles {
		plan.Notef("%s", quoted(text))
	}
	if len(docs) > 0 {
		docs[0].Rules = append(patch.Rules(p.Effect, p.Calls...), r.Facts.upstreamRules(s.Name)...)
	}
	if len(docs) > 0 || len(p.Obstacles) == 0 && r.isOnlyInFiles(ctx, intent) {
		return docs, nil
	}

	// The service goes on without the rule.
	if r.Facts.lacksAccepted(s.Name) {
		plan.Notef("%s denies a call that you allowed, for which no rule can be generated; "+
			"write it by hand, or deny the call; see: %s", r.Facts.Words.Name(s.Name), Inspect("bulkhead review --all"))
	}
	s.Next = ""
	if s.Stage == Alert {
		s.Next = r.Facts.nextInAlert(r.Facts.ModeOf(s.Name), r.Opts)
		asRunning := api.ServiceMode{Service: s.Name, Workloads: 1}
		for _, b := range r.Facts.Blockers(asRunning, s.Next, r.Opts) {
			s.Block(r.Opts.accepted(), b)
		}
	}
	return nil, nil
}

// isOnlyInFiles reports whether an intent that needs no edit of the output directory still needs one of the active policies.
func (r *Run) isOnlyInFiles(ctx context.Context, intent api.PatchRequest) bool {
	if r.Opts.Out == "" {
		return false
	}
	active, err := r.Advisor.Patch(ctx, intent, "")
	return err != nil || len(active.Edits)+len(active.Obstacles) > 0
}

// edits reports whether the change already edits the policy of a document.
func (c Change) edits(d Document) bool {
	return d.Edit != nil && slices.ContainsFunc(c.Docs, func(other Document) bool { return other.Key == d.Key })
}
