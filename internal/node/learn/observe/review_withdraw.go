package observe

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

type changeKey struct{}

// ForChange returns a context whose review decisions are withdrawn when a change is undone. The number 0 is ignored.
func ForChange(ctx context.Context, change uint64) context.Context {
	if change == 0 {
		return ctx
	}
	return context.WithValue(ctx, changeKey{}, change)
}

// changeOf returns the [flow.Decision.Change] of a context.
func (ob *Observer) changeOf(ctx context.Context) string {
	change, _ := ctx.Value(changeKey{}).(uint64)
	return ob.desired.ChangeID(change)
}

// Withdraw withdraws the review decisions that any node recorded with a change. The calls that began with the
// change and are denied without it need a decision too; see [Observer.holdUndone].
func (ob *Observer) Withdraw(ctx context.Context, change uint64) error {
	id := ob.desired.ChangeID(change)
	if id == "" {
		return api.Errorf(api.NotFound, "change %d is not known", change)
	}

	var changes []api.AuditChange
	unaccepted := map[flow.Key]bool{}
	ev := ob.Evidence(ctx)
	made := ob.desired.ChangeTime(change)
	for _, e := range ev.Edges {
		rest, found := e.Decision.Without(id, ob.now().UTC())
		// A change cannot record a decision on a call that happens only afterwards.
		if e.Decision.At.IsZero() && e.Allowed() && !e.First.Before(made) && ob.isDenied(ev.View, &e) {
			rest, found = flow.Decision{Withdrawn: ob.now().UTC()}, true
		}
		if !found {
			continue
		}
		if !ob.recordDecision(e.Key, rest) {
			return api.Errorf(api.Internal, "%s: the graph is full", e.Key)
		}
		unaccepted[e.Key.AnyNode()] = e.Decision.Accepted && !rest.Accepted
		changes = append(changes, api.AuditChange{Name: e.Key.String(), After: "withdrawn"})
	}
	if len(changes) == 0 {
		return nil
	}

	ob.ForgetAccepted(unaccepted)
	ob.ReviewNow()
	ob.audit.Record(ctx, "review", changes...)
	if stored := ob.storeLearned(); !stored {
		return api.Errorf(api.Internal, "the withdrawal is active but not stored yet; see bulkhead status")
	}
	return nil
}

const reasonUndone = "it passed under a change that was undone"

// holdUndone holds an edge that an undo has left without a decision, while policy denies it. Its traffic would otherwise
// give it a rule in the next generated policy.
func (ob *Observer) holdUndone(holds map[flow.Key]flow.Hold, view *identity.View, e *flow.Edge) {
	hold, held := holds[e.Key]
	if e.Decision.Withdrawn.IsZero() || e.Count() == 0 || (held && hold.Reason != reasonUndone) {
		return
	}
	delete(holds, e.Key)
	if e.Decision.At.IsZero() && ob.isDenied(view, e) {
		holds[e.Key] = flow.Hold{Reason: reasonUndone, OnlyWaived: true}
	}
}
