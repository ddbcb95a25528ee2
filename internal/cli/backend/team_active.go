package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// unconfirmedPause is how long a team waits for a write that no status confirms: a NetworkPolicy, or a deletion.
const unconfirmedPause = 2 * time.Second

// noteUnconfirmable adds a gap to a team's order, which may be nil, if a later stage waits for such a write.
func noteUnconfirmable(p *plan, order *api.WriteOrder) {
	if order == nil {
		return
	}
	for _, w := range order.Writes {
		deleted := w.Interim == nil && slices.ContainsFunc(p.deletes, func(o *object) bool { return o.name() == w.Object })
		if w.Stage < order.Writes[len(order.Writes)-1].Stage && (deleted || w.Object.Kind != policy.KindPolicy) {
			order.Gaps = append(order.Gaps, fmt.Sprintf("only administrators can see when all nodes have the change of %s, "+
				"so later writes follow it after %v; a slower node can apply them first", describe(w.Object), unconfirmedPause))
			return
		}
	}
}

// awaitAsTeam is [Cluster.awaitNodes] for a user who cannot ask a daemon.
func (b *Cluster) awaitAsTeam(ctx context.Context, edits []edit) error {
	pause := time.After(unconfirmedPause)
	if warnings := b.awaitConditions(ctx, edits); len(warnings) > 0 {
		return errors.New(warnings[0])
	}
	if slices.ContainsFunc(edits, func(e edit) bool { return e.after == nil || e.after.Kind != policy.KindPolicy }) {
		select {
		case <-pause:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// awaitConditions waits until the daemons report some written policies as active on all nodes. It serves users who
// cannot ask a daemon. It returns a warning if that takes too long.
func (b *Cluster) awaitConditions(ctx context.Context, edits []edit) (warnings []string) {
	const interval = 250 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, 2*settleTime)
	defer cancel()

	for _, e := range edits {
		for e.after != nil && e.after.Kind == policy.KindPolicy && !b.isActive(ctx, e.after) {
			select {
			case <-time.After(interval):
			case <-ctx.Done():
				return []string{e.after.String() + " is stored, but not confirmed by all nodes; see: kubectl get bhp"}
			}
		}
	}
	return nil
}

func (b *Cluster) isActive(ctx context.Context, o *object) bool {
	var live struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
		Status   struct {
			Conditions []metav1.Condition `json:"conditions"`
		} `json:"status"`
	}
	return b.kube.Get(ctx, o.path(), &live) == nil && slices.ContainsFunc(live.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == "Active" && c.Status == metav1.ConditionTrue && c.ObservedGeneration == live.Metadata.Generation
	})
}
