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
	supported := f.resource.versions
	if !f.resource.custom || f.kind == Policies { // every installation has permission to list Policies
		return supported[0], nil
	}
	served, err := f.servedVersions(ctx)
	if err != nil {
		return "", err
	}
	if len(served) == 0 {
		return "", apierrors.NewNotFound(schema.GroupResource{Group: f.resource.group, Resource: string(f.kind)}, "")
	}
	for _, version := range supported {
		if slices.Contains(served, version) {
			return version, nil
		}
	}
	return "", &apierrors.StatusError{ErrStatus: metav1.Status{
		Code:   http.StatusNotAcceptable,
		Reason: metav1.StatusReasonNotAcceptable,
		Message: fmt.Sprintf("not enforced: the server has versions %q, and this release supports %q; upgrade Bulkhead",
			served, supported),
	}}
}

// servedVersions returns the versions of the API group that have the follower's kind.
func (f *follower) servedVersions(ctx context.Context) (served []string, err error) {
	var group metav1.APIGroup
	if err := f.client.Get(ctx, "/apis/"+f.resource.group, &group); err != nil {
		return nil, err
	}
	isKind := func(r metav1.APIResource) bool { return r.Name == string(f.kind) }
	for _, v := range group.Versions {
		var list metav1.APIResourceList
		err := f.client.Get(ctx, f.resource.path(v.Version), &list)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// An empty resource list does not prove that the kind is absent, so let the list request decide.
		inconclusive := len(list.APIResources) == 0 && slices.Contains(f.resource.versions, v.Version)
		if inconclusive || slices.ContainsFunc(list.APIResources, isKind) {
			served = append(served, v.Version)
		}
	}
	return served, nil
}

var errDefined = errors.New("the kind is defined")

// awaitDefinition blocks until the CustomResourceDefinition of an absent kind exists. It returns early if the watch
// times out or is forbidden, and the reflector then polls. The error is never nil, so that the reflector lists again.
func (f *follower) awaitDefinition(ctx context.Context) error {
	return restclient.WatchObject(ctx, f.client, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", f.kind.String(),
		func(*struct{}) error { return errDefined })
}
