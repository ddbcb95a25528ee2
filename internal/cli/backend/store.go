package backend

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// get returns the live version of an object, or nil if it does not exist.
func (b *Cluster) get(ctx context.Context, o *object) (*object, error) {
	var live object
	err := b.kube.Get(ctx, o.path(), &live)
	if api.HasCode(err, api.NotFound) {
		return nil, nil
	}
	return &live, err
}

// find is like get for a policy whose API version is unknown.
func (b *Cluster) find(ctx context.Context, name api.PolicyName) (*object, error) {
	k, known := kinds[name.Kind]
	if !known {
		return nil, api.Errorf(api.BadRequest, "policy %s: want its kind, such as Policy or NetworkPolicy", name.Name)
	}
	versions := []string{"v1alpha1"}
	switch name.Kind {
	case policy.KindNetworkPolicy:
		versions = []string{"v1"}
	case policy.KindClusterNetworkPolicy:
		versions = []string{"v1beta1", "v1alpha2"}
	}
	for _, version := range versions {
		live, err := b.get(ctx, &object{
			TypeMeta:   metav1.TypeMeta{APIVersion: k.group + "/" + version, Kind: name.Kind},
			ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name},
		})
		if live != nil || err != nil {
			return live, err
		}
	}
	return nil, nil
}

// list returns the objects with the kind and namespace of o.
func (b *Cluster) list(ctx context.Context, o *object) (out []*object, err error) {
	err = restclient.List(ctx, b.kube.Client, o.collection(), func(item *object) {
		item.TypeMeta = o.TypeMeta // lists of built-in kinds omit it
		out = append(out, item)
	})
	return out, err
}

func namespaceObject(name string) *object {
	return &object{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}, ObjectMeta: metav1.ObjectMeta{Name: name}}
}

// send performs one edit and returns it with the stored object. It fails if the object has changed since it was read.
func (b *Cluster) send(ctx context.Context, e edit, dryRun bool) (edit, error) {
	r := restclient.Request{
		Method: http.MethodPut,
		Path:   e.object().path(),
		Query:  url.Values{"fieldManager": {managerOf(e)}},
		Body:   e.after,
	}
	if dryRun {
		r.Query.Set("dryRun", metav1.DryRunAll)
	}
	switch {
	case e.before == nil:
		r.Method = http.MethodPost
		r.Path = e.after.collection()
	case e.after == nil:
		options := metav1.DeleteOptions{DryRun: r.Query["dryRun"], Preconditions: &metav1.Preconditions{UID: &e.before.UID}}
		return e, b.kube.Do(ctx, restclient.Request{Method: http.MethodDelete, Path: r.Path, Body: options}, nil)
	case e.after.Kind == "Namespace":
		patch, err := mergePatch(e.before, e.after)
		if err != nil {
			return e, err
		}
		r.Patch = types.MergePatchType
		r.Body = patch
	}
	var stored object
	err := b.kube.Do(ctx, r, &stored)
	if e.before == nil && api.HasCode(err, api.NotFound) {
		err = api.Errorf(api.NotFound, "create %s: %v; its namespace and the definition of its kind must exist", e.after, err)
	}
	return edit{e.before, &stored}, err
}

// write is like send, but it retries an update after a conflict if only the object's status has changed. That is common,
// because the daemons write the status.
func (b *Cluster) write(ctx context.Context, e edit, dryRun bool) (edit, error) {
	const maxAttempts = 5
	for attempt := 1; ; attempt++ {
		done, err := b.send(ctx, e, dryRun)
		if !api.HasCode(err, api.Conflict) || !e.isUpdate() || attempt == maxAttempts {
			return done, err
		}
		live, err := b.get(ctx, e.before)
		if err != nil {
			return e, err
		}
		if live == nil || !sameContent(live, e.before) {
			return e, api.Errorf(api.Conflict, "%s was changed by another client in the meantime", e.before)
		}
		e.after = e.after.clone()
		e.after.ResourceVersion = live.ResourceVersion
	}
}

// check has the API server authorize and validate edits. It returns those that change something.
func (b *Cluster) check(ctx context.Context, edits []edit) ([]edit, error) {
	var changes []edit
	for _, e := range edits {
		if e.isUpdate() && sameContent(e.before, e.after) {
			continue
		}
		if managedBy(e) != "" { // checkManaged refuses this edit, so skip the dry run, for which the user may lack write access
			changes = append(changes, e)
			continue
		}
		const dryRun = true
		result, err := b.write(ctx, e, dryRun)
		if err != nil {
			return nil, err
		}
		// The result has the server's defaults filled in, which may make it equal to the live object after all.
		if !e.isUpdate() || !sameContent(e.before, result.after) {
			changes = append(changes, e)
		}
	}
	return changes, checkManaged(changes)
}

// inverse returns the edit that reverts a committed one. For a Namespace, it reverts only the modes that no other
// client has changed since.
func (b *Cluster) inverse(ctx context.Context, e edit) (edit, error) {
	if e.before == nil {
		return edit{e.after, nil}, nil
	}
	if e.before.Kind == "Namespace" {
		var live object
		err := b.kube.Get(ctx, e.before.path(), &live)
		back := live.clone()
		current := kube.ModeLabels(live.Labels, live.Annotations)
		for service, c := range labelChanges(e) {
			if current[service] == c.after {
				back.setMode(service, c.before)
			}
		}
		for _, x := range replacedEdits(e) {
			if live.Annotations[replacedPrefix+x.Service] == x.Mode {
				back.setReplaced(x.Service, x.Before)
			}
		}
		return edit{&live, back}, err
	}
	back := e.before.manifest()
	back.Annotations = maps.Clone(e.before.Annotations) // including kubectl's, which manifest omits
	if e.after != nil {
		back.OwnerReferences = e.after.OwnerReferences
		back.Finalizers = e.after.Finalizers
		back.ResourceVersion = e.after.ResourceVersion
	}
	return edit{e.after, back}, nil
}

// withSuffix extends the message of an API error, unless the error carries a patch.
func withSuffix(err error, suffix string) error {
	var e *api.Error
	if !errors.As(err, &e) || e.Patch != "" {
		return err
	}
	return api.Errorf(e.Code, "%v%s", e, suffix)
}
