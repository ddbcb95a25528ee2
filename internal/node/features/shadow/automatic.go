package shadow

import (
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// holds has the armed shadows that have enough evidence, but whose promotion would have unintended consequences. It is
// not modified once it is published.
type holds map[store.PolicyRef]hold

type hold struct {
	reasons []string
	judged  time.Time
}

// Connect sets the function through which automatic promotions are judged and applied.
func (tr *Tracker) Connect(apply desired.ApplyJudged) { tr.apply = apply }

// holdOf returns the latest hold of a shadow, or the zero value.
func (tr *Tracker) holdOf(ref store.PolicyRef) hold {
	if all := tr.holds.Load(); all != nil {
		return (*all)[ref]
	}
	return hold{}
}

// promoteJudged promotes those of the armed shadows that have enough evidence, and that a user's command would promote
// without a question.
func (tr *Tracker) promoteJudged(ctx context.Context, armed []store.PolicyRef) {
	next := holds{}
	for _, ref := range armed {
		if h := tr.holdOf(ref); tr.now().Sub(h.judged).Abs() < armedPoll { // a survey is expensive, even on a single node
			next[ref] = h
			continue
		}
		unintended, err := tr.apply(ctx, tr.promotionOf(ref))
		if errors.Is(err, desired.ErrSkip) {
			continue
		}
		if len(unintended) > 0 {
			next[ref] = hold{reasonsOf(unintended), tr.now()}
		}
		tr.health.WarnIf("promote "+ref.StoreKey(), err != nil, "%s has enough evidence but cannot be enforced: %v", ref, err)
	}
	tr.holds.Store(&next)
}

// promotionOf returns the change that promotes an armed shadow, and that is skipped while the shadow lacks evidence.
func (tr *Tracker) promotionOf(ref store.PolicyRef) desired.OwnChange {
	edit := func(p *desired.Plan) error {
		e := tr.shadows.copyOf(ref)
		if e == nil || e.After == 0 || tr.desired.PendingRow() != nil {
			return desired.ErrSkip
		}
		if missing := tr.missing(p.Before, []store.PolicyRef{ref}, e.After); len(missing) > 0 {
			return desired.ErrSkip
		}
		passed, _, _ := tr.prepared.Load().Totals(ref)
		p.Cause += " of " + count.Of(passed, "connection", "connections")
		return p.Promote(ref.Key)
	}
	return desired.OwnChange{Cause: desired.CauseEvidence, Edit: edit, Intent: impact.Intent{Kinds: impact.ForPolicies}}
}

func reasonsOf(unintended []api.Consequence) (reasons []string) {
	for _, c := range unintended[:min(len(unintended), change.MaxWarnings)] {
		reasons = append(reasons, "it would "+c.Text+", so only a user can promote it")
	}
	return reasons
}
