package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
)

// A user may answer a question while narrower policies are being tried. This file keeps their promotion from reverting
// such an answer.

// differsFrom reports whether the shadows were generated with another choice for one of some answers.
func (t *narrowTrial) differsFrom(answers proposal.Answers) bool {
	for _, shadow := range t.shadows {
		for id, choice := range proposal.Recorded(shadow.parsed) {
			if !isAboutExcess(id) && answers[id] != "" && answers[id] != choice {
				return true
			}
		}
	}
	return false
}

// keptAnswers returns the additions that keep what the recorded answers about a service allow. An answer gets no rule
// while wider ones allow its calls, so a shadow that is older than it has none either.
func (r *Run) keptAnswers(ctx context.Context, service string) (out []api.Addition, err error) {
	additions, err := r.answerRules(ctx, service)
	if err != nil {
		return nil, err
	}
	for _, a := range additions {
		// If the rule alone would change something, the user has denied its calls since the answer.
		results, err := r.rework(ctx, &Plan{}, "", api.Rework{Add: []api.Addition{a}})
		if err != nil {
			return nil, err
		}
		if results[0].Obstacle == "" && len(results[0].effect.Changes) == 0 {
			out = append(out, a)
		}
	}
	return out, nil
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
