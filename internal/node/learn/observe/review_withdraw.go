package observe

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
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

// Withdraw withdraws the review decisions that any node recorded with a change.
func (ob *Observer) Withdraw(ctx context.Context, change uint64) error {
	id := ob.desired.ChangeID(change)
	if id == "" {
		return api.Errorf(api.NotFound, "change %d is not known", change)
	}

	var changes []api.AuditChange
	unaccepted := map[flow.Key]bool{}
	for _, e := range ob.Evidence(ctx).Edges {
		rest, found := e.Decision.Without(id, ob.now().UTC())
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
