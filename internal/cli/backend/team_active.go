package backend

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// awaitConditions waits until the daemons report some written policies as active on all nodes. It serves users who
// cannot ask a daemon. It returns a warning if that takes too long.
func (b *Cluster) awaitConditions(ctx context.Context, edits []edit) (warnings []string) {
	const poll = 250 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, 2*settleTime)
	defer cancel()

	for _, e := range edits {
		for e.after != nil && e.after.Kind == policy.KindPolicy && !b.isActive(ctx, e.after) {
			select {
			case <-time.After(poll):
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
