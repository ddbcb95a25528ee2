package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// draft is a policy that a step is editing.
type draft struct {
	before string // the active version; empty for a new policy
	text   string // whose layout is kept
	policy *policy.Policy
	remove bool // the policy is deleted
}

// drafts has the edits of one step.
type drafts map[policy.Key]*draft

// open returns the draft of an active policy.
func (all drafts) open(key policy.Key, text string) (*draft, error) {
	if all[key] == nil {
		p, err := policytext.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("edit %s: %w", key, err)
		}
		all[key] = &draft{before: text, text: text, policy: p}
	}
	return all[key], nil
}

// add copies those rules of a generated policy that the draft lacks, with their reasons.
func (d *draft) add(dir policy.Direction, rules []policy.Rule, from *policy.Policy) {
	own := d.policy.Rules(dir)
	policytext.SetRules(d.policy, dir, slices.Concat(own, policytext.Minus(rules, own)))
	table := reasons.Of(d.policy)
	table.Merge(reasons.Of(from))
	table.Annotate(d.policy)
}

// record adds answers to the annotation of the draft.
func (d *draft) record(answers proposal.Answers) {
	if len(answers) == 0 {
		return
	}
	all := proposal.Recorded(d.policy)
	maps.Copy(all, answers)
	d.policy.Annotations = labels.Merge(d.policy.Annotations, labels.Set{proposal.Annotation: all.AnnotationValue(d.policy.Namespace)})
}

// edits returns the drafts that differ from the active policies, sorted.
func (all drafts) edits() (out []api.PolicyText, err error) {
	for _, key := range slices.SortedFunc(maps.Keys(all), func(a, b policy.Key) int { return strings.Compare(a.String(), b.String()) }) {
		d := all[key]
		e := api.PolicyText{PolicyName: api.PolicyName(key), Before: d.before}
		if !d.remove {
			if e.After, err = policytext.Rewrite(d.text, *d.policy); err != nil {
				return nil, err
			}
		}
		if e.After != e.Before {
			out = append(out, e)
		}
	}
	return out, nil
}

// checkNarrowing has the writer check edits that remove or replace rules, and returns their effect. If it refuses them, the
// effect is nil, and a note says why.
func (r *Run) checkNarrowing(ctx context.Context, edits []api.PolicyText) (*api.Effect, error) {
	var intent api.PatchRequest
	for _, e := range edits {
		intent.Revisions = append(intent.Revisions, api.Revision{PolicyText: e})
	}
	_, p, err := r.Patch(ctx, intent)
	if err != nil || len(p.Obstacles) > 0 {
		return nil, err
	}
	return &p.Effect, nil
}

func changeOf(edits []api.PolicyText) (c Change) {
	for _, e := range edits {
		c.Docs = append(c.Docs, Edited(e))
	}
	return c
}
