package protect

import (
	"cmp"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// describe returns what the user agrees to with a batch.
func (r *run) describe(b rollout.Batch) *Change {
	c := &Change{Position: len(r.changes) + 1, Title: r.title(b.Steps), Effect: r.effectOf(b), Outcome: Outcome{State: rollout.Planned}}

	var rules []api.ProposedRule
	var scope, risks []string
	for _, step := range b.Steps {
		shown := r.shownRules(step)
		rules, scope, risks = append(rules, shown...), append(scope, step.Scope...), append(risks, step.Risks...)
		if step.Action == rollout.TryLookups || step.Action == rollout.RestrictLookups {
			scope = append(scope, "internal names and those in the policies are known")
		}
		for _, x := range shown {
			if x.Basis == api.BasisClosed && x.Direction == policy.Egress.String() && step.Action != rollout.Enforce {
				c.Silent = ordered.Union(c.Silent, []string{x.Service})
			}
		}
		c.Actions = append(c.Actions, step.Action)
		c.Edits = slices.Concat(c.Edits, r.editsOf(step), r.overridesOf(step))
	}
	c.Calls = r.callTable(rules)

	for _, line := range distinct(scope) {
		c.Notes = append(c.Notes, rollout.Sayf("%s", line))
	}
	for _, note := range r.Notes() { // a note may qualify the plan, so it precedes the confirmation
		if !note.Detail && !slices.Contains(r.noted, note.Text) && !slices.Contains(r.activations, note.Text) {
			r.noted = append(r.noted, note.Text)
			c.Notes = append(c.Notes, r.invoked(note.Sentence))
		}
	}
	for _, risk := range distinct(risks) {
		c.Risks = append(c.Risks, r.invoked(r.Risk(risk)))
	}
	r.addOutlook(c, b.Steps)
	return c
}

func distinct(list []string) []string { return cli.Names(list, func(s string) string { return s }) }

// shownRules returns the rules of a step with display names.
func (r *run) shownRules(step *rollout.Step) (rules []api.ProposedRule) {
	for _, x := range step.Rules {
		x = proposal.Shown(x, r.Facts.Words.End)
		x.Peer = r.Facts.Words.Name(x.Peer) // the daemon shortens only the names of projects
		rules = append(rules, x)
	}
	return rules
}

// edgeText describes an edge with display names.
func (r *run) edgeText(e api.Edge) string {
	e.Client, e.Server = r.Facts.Words.End(e.Client), r.Facts.Words.End(e.Server)
	return rollout.EdgeText(e)
}

// editsOf lists what a step takes from the active policies and adds to them, with the evidence for each rule.
func (r *run) editsOf(step *rollout.Step) (edits []Edit) {
	for _, text := range step.Removes {
		edits = append(edits, Edit{Kind: "removes", Text: text})
	}
	for _, text := range step.Adds {
		edits = append(edits, Edit{Kind: "adds", Text: text, Detail: len(step.Rules) > 0}) // the table of calls has them
	}
	for _, text := range proposal.Describe(r.shownRules(step)) {
		edits = append(edits, Edit{Kind: "rule", Text: text, Detail: true})
	}

	folded := slices.DeleteFunc(slices.Clone(step.Change.Docs), func(d rollout.Document) bool { return !d.Deletes() })
	if len(folded) > 0 && (step.Action == rollout.Try || step.Action == rollout.Promote) {
		edits = append(edits, Edit{Kind: "replaces", Text: r.policyNames(folded), Detail: true})
	}
	return edits
}

// overridesOf lists the decisions and lookups that a step overrides.
func (r *run) overridesOf(step *rollout.Step) (edits []Edit) {
	for _, c := range step.Consequences {
		if c.Call == nil || c.Latent {
			continue
		}
		switch call := r.edgeText(*c.Call); c.Kind {
		case api.ConsequenceLiftsDenial:
			edits = append(edits, Edit{Kind: "lifts", Text: "your denial of " + call})
		case api.ConsequenceKeepsOpen:
			edits = append(edits, Edit{Kind: "keeps", Text: call + ", which you have denied, by the rule " + c.Cause})
		case api.ConsequenceBreaksPlanned:
			edits = append(edits, Edit{Kind: "stops", Text: call + ", which you have allowed"})
		case api.ConsequenceBreaksLookup:
			edits = append(edits, Edit{Kind: "stops", Text: call})
		}
	}
	return edits
}

// effectKinds names the tones of the lines of an effect.
var effectKinds = map[terminal.Tone]string{terminal.Gain: "gain", terminal.Loss: "loss"}

// effectOf lists the permissions that a batch changes. Those of a trial are details, because its notes sum them up. So are
// the losses, which follow from the new policies and the removed rules, unless a step edits only a few.
func (r *run) effectOf(b rollout.Batch) (lines []EffectLine) {
	add := func(e *api.Effect, showsLosses bool) {
		for _, l := range cli.EffectLines(r.env.Platform(), e) {
			isMinor := !showsLosses && (l.Tone == terminal.Loss || (l.Tone == "" && !e.Truncated))
			line := EffectLine{effectKinds[l.Tone], l.Text, l.Detail || isMinor || b.Steps[0].Action == rollout.StartTrial, l.Caveat}

			i := slices.IndexFunc(lines, func(o EffectLine) bool { return o.Kind == line.Kind && o.Text == line.Text })
			if i < 0 {
				lines = append(lines, line)
			} else {
				lines[i].Detail = lines[i].Detail && line.Detail
			}
		}
	}

	narrowed := 0 // services
	for _, step := range b.Steps {
		if step.Action == rollout.Narrow {
			narrowed += len(step.Services)
		}
	}
	for _, step := range b.Steps {
		editsFew := slices.Contains([]rollout.Action{rollout.Update, rollout.Revise, rollout.Routes, rollout.Prune}, step.Action)
		add(withAnswersOf(b.Preview.Effect, step.Effect), editsFew || (step.Action == rollout.Narrow && narrowed == 1))
	}
	add(gainsOf(b.Preview.Effect), false) // the steps may allow more together than each alone
	return lines
}

// withAnswersOf returns the effect of a step with the answers that the other ends give after its whole batch. If the batch lists
// a gain together with other ports, a denial may be about those, so the step only says that there may be one.
func withAnswersOf(batch *api.Effect, step api.Effect) *api.Effect {
	type ends struct{ service, direction, peer string }
	answers := map[ends]map[string]string{} // by ports
	for _, c := range gainsOf(batch).Changes {
		if c.Gains == "" {
			continue
		}
		key := ends{c.Service, c.Direction, c.Peer}
		if answers[key] == nil {
			answers[key] = map[string]string{}
		}
		answers[key][c.Gains] = c.DeniedByPeer
	}

	step.Changes = slices.Clone(step.Changes)
	for i, c := range step.Changes {
		byPorts := answers[ends{c.Service, c.Direction, c.Peer}]
		if answer, hasSamePorts := byPorts[c.Gains]; hasSamePorts {
			step.Changes[i].DeniedByPeer = answer
		} else if cmp.Or(slices.Collect(maps.Values(byPorts))...) != "" {
			step.Changes[i].DeniedByPeer = impact.MayBeDenied
		} else if byPorts != nil && !batch.Truncated {
			step.Changes[i].DeniedByPeer = ""
		}
	}
	return &step
}

// gainsOf returns an effect, which may be nil, without its losses.
func gainsOf(e *api.Effect) *api.Effect {
	gains := &api.Effect{}
	if e == nil {
		return gains
	}
	gains.Truncated = e.Truncated
	for _, c := range e.Changes {
		c.Loses = ""
		gains.Changes = append(gains.Changes, c)
	}
	return gains
}

// addOutlook adds the accepted risks of some steps, and what happens to a call that is missing.
func (r *run) addOutlook(c *Change, steps []*rollout.Step) {
	unready := map[string][]string{} // by risk
	var learned []string
	for _, s := range r.Report.Services {
		for _, step := range steps {
			if !slices.Contains(step.Services, s.Name) {
				continue
			}
			enforces := step.Action == rollout.Enforce || step.Action == rollout.Promote
			c.BlocksMissing = c.BlocksMissing || enforces || (step.Action == rollout.Narrow && s.Mode == policy.Enforce.String())
			c.AlertsMissing = c.AlertsMissing || step.Action == rollout.Try

			// The other steps write only what the user has allowed or answered.
			restsOnTraffic := enforces || step.Tries() || step.Action == rollout.Narrow
			if restsOnTraffic {
				learned = ordered.Union(learned, []string{s.Name})
			}
			for _, b := range s.Accepted {
				switch {
				case missingCalls[b.Risk] != "" && restsOnTraffic:
					unready[b.Risk] = ordered.Union(unready[b.Risk], []string{r.Facts.Words.Name(s.Name)})
				case missingCalls[b.Risk] == "" && !slices.ContainsFunc(c.Accepted, func(s rollout.Sentence) bool { return s.Text == b.Reason }):
					c.Accepted = append(c.Accepted, b.Sentence())
				}
			}
		}
	}
	if warning, restarted := r.Facts.OnlyRestarted(learned); len(restarted) > 0 {
		c.Risks, c.OnlyRestarted = append(c.Risks, r.invoked(warning)), r.Facts.Words.Names(restarted)
	}
	for i, s := range c.Accepted {
		c.Accepted[i] = r.invoked(s)
	}
	for _, risk := range rollout.Risks {
		if len(unready[risk]) > 0 {
			c.Unready = append(c.Unready, Unready{risk, unready[risk]})
		}
	}
	if len(c.Accepted) == 0 { // an accepted break is a missing call
		c.Tried = triedIn(steps)
	}
}

// triedIn returns how long some steps were at least tried. It is nil if one enforces a policy that was not tried.
func triedIn(steps []*rollout.Step) (least *rollout.Tried) {
	for _, step := range steps {
		enforces := slices.Contains([]rollout.Action{rollout.Enforce, rollout.Promote, rollout.Narrow}, step.Action)
		if enforces && step.Tried == nil {
			return nil
		}
		least = least.Least(step.Tried)
	}
	return least
}
