package live

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// reasonRemoved is the reason of the conditions that a removal has withdrawn.
const reasonRemoved = "Removed"

// withdrawalTries limits the writes of one status that conflict with other changes of its object.
const withdrawalTries = 3

// errOvertaken means that another node has withdrawn a status since this one listed it.
var errOvertaken = errors.New("another node is ahead")

// statusObject is an object of a native kind, without its spec.
type statusObject struct {
	Metadata struct{ Namespace, Name, ResourceVersion string }
	Status   PolicyStatus
}

// WithdrawStatuses marks all objects of the native kinds as neither active nor enforced. Call it after [Removal.Removed]
// has returned true, and the node's daemon has stopped. It does nothing if the DaemonSet still runs on other nodes.
//
// All nodes do this at the same time and in the same order. One that loses a race for an object leaves the rest to the
// winner, so the number of writes is the sum of objects and nodes, not their product.
func (r *Removal) WithdrawStatuses(ctx context.Context) error {
	r.mu.Lock()
	everywhere := r.deleted && !r.onlyHere
	r.mu.Unlock()
	if !everywhere {
		return nil
	}

	for _, kind := range []Kind{Policies, globalPolicies, addressGroups} {
		err := r.withdrawKind(ctx, kind)
		switch {
		case errors.Is(err, errOvertaken):
			return nil
		case err != nil && !apierrors.IsNotFound(err): // the definition may be deleted too
			return fmt.Errorf("withdraw the status of %s: %w; it may still claim that they are enforced", kind, err)
		}
	}
	return nil
}

// withdrawKind lists the objects in small pages, so that a node which loses the race has read little.
func (r *Removal) withdrawKind(ctx context.Context, kind Kind) error {
	for query := (url.Values{"limit": {"100"}}); ; {
		var page struct {
			Metadata metav1.ListMeta
			Items    []statusObject
		}
		if err := r.client.Do(ctx, restclient.Request{Path: nativePath(Reference{Kind: kind}), Query: query}, &page); err != nil {
			return err
		}
		for _, o := range page.Items {
			if err := r.withdraw(ctx, kind, o); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
		}
		if page.Metadata.Continue == "" {
			return nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

func (r *Removal) withdraw(ctx context.Context, kind Kind, o statusObject) error {
	path := nativePath(Reference{Kind: kind, Namespace: o.Metadata.Namespace, Name: o.Metadata.Name})
	for try := 1; ; try++ {
		status, changed := withdrawn(o.Status)
		switch {
		case !changed && try > 1:
			return errOvertaken
		case !changed:
			return nil
		}

		err := r.client.PatchField(ctx, path+"/status", types.MergePatchType, o.Metadata.ResourceVersion, "status", status)
		if !apierrors.IsConflict(err) || try == withdrawalTries {
			return err
		}
		o = statusObject{}
		if err := r.client.Get(ctx, path, &o); err != nil {
			return err
		}
	}
}

// withdrawn returns a status as it is after a removal. Whether the object is valid does not depend on the nodes.
func withdrawn(s PolicyStatus) (_ PolicyStatus, changed bool) {
	out := PolicyStatus{ObservedGeneration: s.ObservedGeneration, Nodes: s.Nodes, Conditions: slices.Clone(s.Conditions)}
	for _, c := range s.Conditions {
		if c.Type != ConditionAccepted && c.Reason != reasonRemoved {
			c.Status, c.Reason, c.Message = metav1.ConditionFalse, reasonRemoved, "Bulkhead was removed from the cluster"
			c.LastTransitionTime = metav1.Now()
			apimeta.SetStatusCondition(&out.Conditions, c)
			changed = true
		}
	}
	return out, changed
}
