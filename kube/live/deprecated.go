package live

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// Accept replaces the conditions of a policy with [ConditionAccepted]. The condition is true if
// wrong, the validation error, is empty.
//
// Deprecated: use WriteStatus.
func (s *Source) Accept(o *Object, wrong string) error {
	c := metav1.Condition{
		Type:               ConditionAccepted,
		Status:             metav1.ConditionTrue,
		Reason:             "Valid",
		Message:            "active",
		ObservedGeneration: o.Generation,
		LastTransitionTime: metav1.Now(),
	}
	if wrong != "" {
		c.Status = metav1.ConditionFalse
		c.Reason = "Invalid"
		c.Message = wrong
	}
	ref := Reference{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}
	status := map[string]any{"conditions": []metav1.Condition{c}}
	return s.patchStatus(context.Background(), ref, map[string]any{"status": status})
}

// WatchObject calls handle with an object as soon as it exists, and after each change. It returns the first error of
// handle or of the watch, or io.EOF when the server ends the watch. A role limited to that object's name is sufficient.
func WatchObject[T any](ctx context.Context, client rest.Interface, collection, name string, handle func(*T) error) error {
	return restclient.WatchObject(ctx, restclient.New(client, requestTimeout), collection, name, handle)
}
