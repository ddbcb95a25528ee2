package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file keeps a narrowing from reverting a decision: an answer that arrives while narrower policies are being tried,
// or the removal of an answer's rule by hand.

// revisionStep returns the step of the report that revises policies for new answers, or an empty one.
func (r *Run) revisionStep() *Step {
	for _, step := range r.Report.Steps {
		if step.Action == Revise {
			return step
		}
	}
	return &Step{}
}

// afterRevision rebases the edits of a narrowing on the revision of the same run, because a shadow is valid only for the
// version that it was made from. It omits those that the revision has made, unless they go to files: that step is previewed
// on the active policies, so it must be complete.
func (r *Run) afterRevision(docs []Document) (out []Document) {
	revised := r.revisionStep().Request().Edits
	for _, d := range docs {
		i := indexOfEdit(revised, d.Edit.PolicyName)
		if i < 0 {
			out = append(out, d)
			continue
		}

		both, conflict := permit.Combine(revised[i], *d.Edit)
		if conflict != nil { // as when both create the policy; a narrowing has the rules for the new answers too
			both = *d.Edit
		}
		both.Before = revised[i].After
		switch {
		case r.Opts.Out != "" && conflict == nil: // writing the file combines them
			out = append(out, d)
		case both.Before != both.After:
			out = append(out, Edited(both))
		}
	}
	return out
}

// absorb records that a revision leaves nothing to narrow for some questions.
func (s *Step) absorb(questions []*excessQuestion) {
	for _, w := range questions {
		s.absorbed = append(s.absorbed, w.ID)
	}
}

// differsFrom reports whether the shadows were generated with another choice for one of some answers.
func (t *narrowShadows) differsFrom(answers proposal.Answers) bool {
	for _, shadow := range t.shadows {
		for id, choice := range proposal.Recorded(shadow.parsed) {
			if !isAboutExcess(id) && answers[id] != "" && answers[id] != choice {
				return true
			}
		}
	}
	return false
}

// splitAnswerRules divides the rules for the recorded answers about a service into those whose calls the active policies
// allow, and those whose calls they deny.
func (r *Run) splitAnswerRules(ctx context.Context, service string) (standing, overruled []api.Addition, err error) {
	additions, err := r.answerRules(ctx, service)
	if err != nil {
		return nil, nil, err
	}
	return r.splitByEffect(ctx, additions)
}

// splitByEffect divides additions into those that would change no verdict, and the others. Usually none changes one, and a
// single request shows that.
func (r *Run) splitByEffect(ctx context.Context, additions []api.Addition) (without, with []api.Addition, err error) {
	if len(additions) == 0 {
		return nil, nil, nil
	}
	results, err := r.rework(ctx, &Plan{}, "", api.Rework{Add: additions})
	switch {
	case err != nil:
		return nil, nil, err
	case results[0].Obstacle == "" && len(results[0].effect.Changes) == 0:
		return additions, nil, nil
	case len(additions) == 1:
		return nil, additions, nil
	}

	for _, half := range [][]api.Addition{additions[:len(additions)/2], additions[len(additions)/2:]} {
		unchanged, changed, err := r.splitByEffect(ctx, half)
		if err != nil {
			return nil, nil, err
		}
		without, with = append(without, unchanged...), append(with, changed...)
	}
	return without, with, nil
}

// answerRules returns an addition for each permission that a service is given for a recorded answer instead of an
// observed call.
func (r *Run) answerRules(ctx context.Context, service string) (out []api.Addition, err error) {
	if len(r.Facts.answers.Of(service)) == 0 {
		return nil, nil
	}
	questions, err := r.questionsOf(ctx, service)
	if err != nil {
		return nil, err
	}
	docs, err := r.generate(ctx, service)
	if err != nil || len(docs) == 0 {
		return nil, err
	}

	v := revision{generated: docs[0]}
	generated := ParseOne(docs[0].Text)
	why := reasons.Of(generated)
	for _, x := range reasons.Allowed(generated) {
		isObserved := why.Permission(x.Direction, x.Peer, x.Port) == reasons.Reason{}
		isAnswered := slices.ContainsFunc(questions, func(q api.Question) bool {
			return q.Answer != "" && q.Answer == r.Facts.answers[q.ID] && v.implements(q, x)
		})
		if isAnswered && !isObserved {
			out = append(out, api.Addition{Service: service, YAML: docs[0].Text, Permissions: []string{x.Key()}})
		}
	}
	return out, nil
}

// withPeersLike returns the permissions of a list whose peers can overlap that of x: both are pods, or neither is.
func withPeersLike(x reasons.Permission, list []reasons.Permission) []reasons.Permission {
	return slices.DeleteFunc(slices.Clone(list), func(o reasons.Permission) bool {
		return x.Peer != nil && o.Peer != nil && (x.Peer.Kind() == policy.PeerPods) != (o.Peer.Kind() == policy.PeerPods)
	})
}
