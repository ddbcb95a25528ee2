package webhook

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// bulkDeleters are users that delete objects in bulk. They show no warnings, and previews would delay the deletion of a
// namespace.
var bulkDeleters = []string{
	"system:kube-controller-manager",
	"system:serviceaccount:kube-system:namespace-controller",
	"system:serviceaccount:kube-system:generic-garbage-collector",
}

// request is an admission request that can affect traffic.
type request struct {
	operation admissionv1.Operation
	object    *live.Object   // the new version, or the deleted one
	route     *routes.Object // if set, the other fields are empty
}

// readChange returns nil for a request that needs no preview.
func readChange(r *admissionv1.AdmissionRequest) (*request, error) {
	if routes.Reads(r.Kind.Group, r.Kind.Kind) {
		return readRoute(r)
	}
	kind := live.Kind(r.Resource.Resource)
	relevant := kind == live.Namespaces || kind.HoldsPolicies()
	if !relevant || r.SubResource != "" || slices.Contains(bulkDeleters, r.UserInfo.Username) {
		return nil, nil
	}
	before, err := readObject(kind, r.OldObject.Raw)
	if err != nil {
		return nil, err
	}
	after, err := readObject(kind, r.Object.Raw)
	switch {
	case err != nil:
		return nil, err
	case after == nil && before == nil:
		return nil, nil
	case after == nil && kind == live.Namespaces: // its pods are deleted with it
		return nil, nil
	case after == nil:
		return &request{operation: admissionv1.Delete, object: before}, nil
	case before == nil:
		return &request{operation: admissionv1.Create, object: after}, nil
	case before.Policy == after.Policy && maps.Equal(before.Modes, after.Modes):
		return nil, nil
	}
	return &request{operation: admissionv1.Update, object: after}, nil
}

func readObject(kind live.Kind, raw json.RawMessage) (*live.Object, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	o, err := live.Restore(kind, raw, nil)
	if err != nil {
		return nil, fmt.Errorf("read the %s: %w", kind.One(), err)
	}
	return o, nil
}

// namespace returns the namespace whose edges the author of a change may see. It is empty for a cluster-wide policy,
// whose author may see all.
func (c *request) namespace() string {
	if c.object.Kind == live.Namespaces {
		return c.object.Name
	}
	return c.object.Namespace
}

func (c *request) key() policy.Key {
	return policy.Key{Kind: c.object.Kind.One(), Namespace: c.object.Namespace, Name: c.object.Name}
}
