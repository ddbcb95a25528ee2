package live

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// policyGroup is the API group of the upstream cluster-wide policies. Each of its kinds has its own
// versions, and a cluster may define any subset of them.
const policyGroup = "policy.networking.k8s.io"

// version returns the most preferred API version in which the server serves the follower's kind. It uses discovery,
// which needs no permission, so that a kind that the cluster does not define is never reported as forbidden.
//
// It returns a NotFound error if the kind is not defined, and NotAcceptable if it is served only in unsupported
// versions.
func (f *follower) version(ctx context.Context) (string, error) {
	known := f.resource.versions
	if !f.resource.custom || f.kind == Policies { // every installation has permission to list Policies
		return known[0], nil
	}
	var group metav1.APIGroup
	if err := f.client.Get(ctx, "/apis/"+f.resource.group, &group); err != nil {
		return "", err
	}
	var served []string
	for _, v := range group.Versions {
		var list metav1.APIResourceList
		if err := f.client.Get(ctx, f.resource.path(v.Version), &list); apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return "", err
		}
		// An empty resource list does not prove that the kind is absent, so let the list request
		// decide.
		inconclusive := len(list.APIResources) == 0 && slices.Contains(known, v.Version)
		if inconclusive || slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == string(f.kind) }) {
			served = append(served, v.Version)
		}
	}
	if len(served) == 0 {
		return "", apierrors.NewNotFound(schema.GroupResource{Group: f.resource.group, Resource: string(f.kind)}, "")
	}
	if i := slices.IndexFunc(known, func(v string) bool { return slices.Contains(served, v) }); i >= 0 {
		return known[i], nil
	}
	return "", &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable,
		Message: fmt.Sprintf("not enforced: the server has versions %q, and this release supports %q; upgrade Bulkhead", served, known)}}
}

var errDefined = errors.New("the kind is defined")

// awaitDefinition blocks until the CustomResourceDefinition of an absent kind exists. It returns early if the watch
// times out or is forbidden, and the reflector then polls. The error is never nil, so that the reflector lists again.
func (f *follower) awaitDefinition(ctx context.Context) error {
	return restclient.WatchObject(ctx, f.client, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", f.kind.String(),
		func(*struct{}) error { return errDefined })
}
