package query

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AlertChange computes the rules that would allow or deny the connections of an alert. It changes nothing.
//
// Unlike [Service.Patch], it only adds rules, and it also edits policies that only the user's files can change.
func (q *Service) AlertChange(ctx context.Context, r api.AlertChangeRequest) (api.AlertChange, error) {
	request := api.PatchRequest{Alert: r.ID, Subjects: r.Servers, Deny: !r.Allow}
	source := q.patchSource()
	source.Edges = q.Observer.Evidence(ctx).WithDeclared()
	source.AnySource = true
	expected := q.assumeReleases(&source, &request)
	b, err := patch.New(source, &request)
	if err != nil {
		return api.AlertChange{}, err
	}

	intent := b.Writer.Allow
	if !r.Allow {
		intent = func(calls ...permit.Call) error { return b.Writer.Block(alerting.BlockPrefix+r.ID, calls...) }
	}
	if err := q.patchAlert(b, &request, func(calls ...permit.Call) bool { return b.Write(intent, calls...) }); err != nil {
		return api.AlertChange{}, err
	}
	p, err := q.finishPatch(b, &request, expected)
	if err != nil {
		return api.AlertChange{}, err
	}

	out := api.AlertChange{
		Learn:     p.Learn,
		Notes:     slices.Concat(p.Obstacles, p.Notes),
		Obstacles: len(p.Obstacles),
		Reasons:   patch.Rules(p.Effect, p.Calls...),
		Effect:    &p.Effect,
		Decisions: change.DecisionsOf(&request, &p),
	}
	out.Releases = p.Releases
	if len(out.Releases) > 0 {
		out.Notes = append(out.Notes, "this ends the quarantine of "+q.Alerting.NamesOf(out.Releases))
	}
	for _, e := range p.Edits {
		if err := addEdit(&out, source.State.Policies, e); err != nil {
			return out, err
		}
	}
	return out, nil
}

// addEdit adds an edit to a change: as the new rules, and as the whole policy unless a file of policyDir defines it.
func addEdit(out *api.AlertChange, active *state.Policies, e api.PolicyText) error {
	file := change.FileOf(e)
	current, exists := active.ByRef[state.PolicyRef{Key: policy.Key(e.PolicyName)}]
	if !exists || e.Namespace == "" {
		out.Rules = append(out.Rules, api.AlertRules{PolicyName: e.PolicyName, YAML: e.After})
		out.Files, out.Edits = append(out.Files, file), append(out.Edits, e)
		return nil
	}

	rules := api.AlertRules{PolicyName: e.PolicyName, Source: current.Source, HeldBy: current.From}
	switch current.From {
	case state.SourceAPI:
		rules.HeldBy = ""
		out.Files, out.Edits = append(out.Files, file), append(out.Edits, e)
	case state.SourceKubernetes:
		out.Objects, out.ObjectEdits = append(out.Objects, file), append(out.ObjectEdits, e)
	}

	after, err := policytext.Parse(e.After)
	if err != nil {
		return err
	}
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		rules.Direction = d.String()
		if rules.YAML, err = policytext.MarshalRules(d, policytext.Minus(after.Rules(d), current.Rules(d))); err != nil {
			return err
		}
		if rules.YAML != "" {
			out.Rules = append(out.Rules, rules)
		}
	}
	return nil
}
