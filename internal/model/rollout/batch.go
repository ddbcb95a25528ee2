package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
)

// Batch is the steps that a user confirms together. Unless they go to files, they are one change.
type Batch struct {
	Steps   []*Step
	Request api.ApplyRequest
	Preview api.Preview // of Request

	OnlyPatch bool // it narrows or prunes a policy of another tool
}

// NextBatch returns the steps that block nothing and follow no revision or, if there are none, the others. Those that are held
// back leave the report, so the batch may be empty. rest also has the steps that cannot be part of the same change.
func (r *Run) NextBatch(ctx context.Context, steps []*Step) (b Batch, rest []*Step, err error) {
	isEarly := func(s *Step) bool { return !s.Blocks() && !s.followsRevision }
	early := slices.ContainsFunc(steps, isEarly)
	for _, step := range steps {
		if isEarly(step) != early || (len(b.Steps) > 0 && (r.isForeign(ctx, step) || r.isForeign(ctx, b.Steps[0]))) {
			rest = append(rest, step)
			continue
		}

		p, err := r.Preview(ctx, step)                                      // earlier changes may have altered the effect
		definedByFile := r.Opts.Out != "" && api.HasCode(err, api.Conflict) // the directory may be the daemon's policyDir
		if err != nil && !definedByFile {
			return b, nil, err
		}
		if r.Opts.Out != "" && len(step.Request().Edits) > 0 {
			p.Effect = nil // edits of files keep the one that was planned
		}
		if held := r.Admit(ctx, step, p); len(held.Waits) > 0 {
			r.Report.Add(held)
			r.Report.Steps = slices.DeleteFunc(slices.Clone(r.Report.Steps), func(s *Step) bool { return s == step })
			continue
		}

		step.SetPreview(p)
		b.Steps = append(b.Steps, step)
		if len(b.Steps) == 1 {
			b.Request, b.Preview = step.Request(), p
			b.OnlyPatch = (step.Action == Narrow || step.Action == Prune) && r.isForeign(ctx, step)
		}
	}

	if len(b.Steps) > 1 && r.Opts.Out == "" && !r.join(ctx, &b) {
		b.Steps, rest = b.Steps[:1], slices.Concat(b.Steps[1:], rest)
	}
	return b, rest, nil
}

// WithoutDependents removes the steps that follow a revision, if the user has declined that with a batch.
func (r *Run) WithoutDependents(b Batch, steps []*Step) []*Step {
	revision := r.revisionStep()
	if revision.State != Planned || !slices.Contains(b.Steps, revision) {
		return steps
	}
	return slices.DeleteFunc(steps, func(s *Step) bool { return s.followsRevision })
}

// isForeign reports whether a step edits a policy of another tool. It will only yield a patch, and must hold back no other.
func (r *Run) isForeign(ctx context.Context, step *Step) bool {
	return r.Opts.Out == "" && slices.ContainsFunc(step.Change.Docs, func(d Document) bool { return d.Edit != nil && !r.editable(ctx, d.Key) })
}

// join gives a batch one request for all of its steps. It reports false if their edits conflict, or if they are safe only
// one at a time.
func (r *Run) join(ctx context.Context, b *Batch) bool {
	joined := api.ApplyRequest{Message: b.Request.Message}
	for _, step := range b.Steps {
		if r.addRequest(&joined, step.Request()) != nil {
			return false
		}
	}
	p, err := r.Advisor.Preview(ctx, joined)
	if err != nil || len(r.UnintendedByAll(ctx, b.Steps, p)) > 0 {
		return false
	}

	b.Request, b.Preview = joined, p
	for _, step := range b.Steps {
		for i, d := range step.Change.Docs {
			if j := indexOfEdit(joined.Edits, api.PolicyName(d.Key)); j >= 0 && d.Edit != nil {
				step.Change.Docs[i].Text = joined.Edits[j].After // the version that the nodes will have
			}
		}
	}
	return true
}

func indexOfEdit(edits []api.PolicyText, name api.PolicyName) int {
	return slices.IndexFunc(edits, func(e api.PolicyText) bool { return e.PolicyName == name })
}

// addRequest adds the request of a step to one that applies. The steps of a batch set at most one mode.
func (r *Run) addRequest(joined *api.ApplyRequest, x api.ApplyRequest) (err error) {
	if x.Do == api.DoDelete && x.Shadow {
		x.Shadows = x.Names
	}
	for _, p := range r.Facts.Trials { // the only other policies that a request deletes by name
		if name := (ActivePolicy{Policy: p}).storedName(); slices.Contains(x.Names, name) {
			x.Edits = append(x.Edits, api.PolicyText{PolicyName: name, Before: p.YAML})
		}
	}

	for _, f := range x.Files {
		if x.Shadow {
			if f.Data, err = permit.AsShadow(f.Data); err != nil {
				return err
			}
		}
		joined.Files = append(joined.Files, f)
	}
	for _, e := range x.Edits {
		if i := indexOfEdit(joined.Edits, e.PolicyName); i < 0 {
			joined.Edits = append(joined.Edits, e)
		} else if joined.Edits[i], err = permit.Combine(joined.Edits[i], e); err != nil {
			return err
		}
	}
	joined.Shadows = append(joined.Shadows, x.Shadows...)
	joined.Mode = cmp.Or(joined.Mode, x.Mode)
	joined.Services = append(joined.Services, x.Services...)
	joined.ModeLabels = append(joined.ModeLabels, x.ModeLabels...)
	joined.Decisions = cmp.Or(joined.Decisions, x.Decisions)
	return nil
}

// UnintendedByAll returns the consequences of a preview that none of some steps intends.
func (r *Run) UnintendedByAll(ctx context.Context, steps []*Step, p api.Preview) []api.Consequence {
	for _, step := range steps {
		p.Consequences = r.Unintended(ctx, step, p)
		if len(p.Consequences) == 0 {
			break
		}
	}
	return p.Consequences
}
