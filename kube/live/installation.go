package live

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// DaemonSetCreated returns the creation time of a DaemonSet.
func (s *Source) DaemonSetCreated(ctx context.Context, namespace, name string) (time.Time, error) {
	var o metav1.PartialObjectMetadata
	err := s.client.Get(ctx, "/apis/apps/v1/namespaces/"+namespace+"/daemonsets/"+name, &o)
	return o.CreationTimestamp.Time, err
}

// DaemonSetOwner returns the owner references that make an object in the same namespace depend on a DaemonSet.
func (s *Source) DaemonSetOwner(ctx context.Context, namespace, name string) ([]metav1.OwnerReference, error) {
	var o metav1.PartialObjectMetadata
	err := s.client.Get(ctx, "/apis/apps/v1/namespaces/"+namespace+"/daemonsets/"+name, &o)
	return []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: name, UID: o.UID}}, err
}

// RemoveTaint watches a node and removes its taints with the given key whenever ready returns true.
// It returns nil when the watch ends or ready returns false, and the caller should then call it
// again.
func (s *Source) RemoveTaint(ctx context.Context, node, key string, ready func() bool) error {
	type taintedNode struct {
		Metadata metav1.ObjectMeta
		Spec     corev1.NodeSpec
	}
	err := restclient.WatchObject(ctx, s.client, "/api/v1/nodes", node, func(n *taintedNode) error {
		remaining := slices.DeleteFunc(slices.Clone(n.Spec.Taints), func(t corev1.Taint) bool { return t.Key == key })
		if len(remaining) == len(n.Spec.Taints) {
			return nil
		}
		if !ready() {
			return io.EOF // ends the watch without an error
		}
		s.log.Info("removing startup taint", "node", node, "taint", key)
		spec := map[string]any{"taints": remaining}
		err := s.client.PatchField(ctx, "/api/v1/nodes/"+node, types.MergePatchType, n.Metadata.ResourceVersion, "spec", spec)
		return ignoreConflict(err)
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("remove taint %s from node %s: %w", key, node, err)
}

// FillSecret watches a Secret of the DaemonSet's namespace until ctx ends, and stores value under key whenever the key
// is missing. If several nodes try concurrently, the first one wins.
func (r *Removal) FillSecret(ctx context.Context, name, key string, value []byte) {
	type secret struct {
		Metadata metav1.ObjectMeta
		Data     map[string][]byte
	}
	secrets := "/api/v1/namespaces/" + r.namespace + "/secrets"
	fill := func(s *secret) error {
		if len(s.Data[key]) > 0 {
			value = s.Data[key] // remember the value, to restore it if a deployment tool empties the Secret
			return nil
		}
		data := map[string]any{key: value}
		err := r.client.PatchField(ctx, secrets+"/"+name, types.MergePatchType, s.Metadata.ResourceVersion, "data", data)
		return ignoreConflict(err)
	}
	logged := ""
	for ctx.Err() == nil {
		err := restclient.WatchObject(ctx, r.client, secrets, name, fill)
		if !errors.Is(err, io.EOF) && ctx.Err() == nil && errorText(err) != logged {
			logged = errorText(err)
			r.log.Warn("cannot fill Secret; daemons do not start while it is empty", "secret", name, "err", logged)
		}
		select {
		case <-ctx.Done():
		case <-time.After(removalPause):
		}
	}
}

// ignoreConflict returns nil for a conflict error, because the watch then delivers the newer object.
func ignoreConflict(err error) error {
	if apierrors.IsConflict(err) {
		return nil
	}
	return err
}
