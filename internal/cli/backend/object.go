package backend

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	lastApplied = gitops.LastApplied
	changeCause = policyhistory.ChangeCause

	// maxLastApplied leaves room for other annotations within the API server's limit of 256 KiB.
	maxLastApplied = 200 << 10
)

// object is a policy or a Namespace, without its status.
type object gitops.Object

// kind locates the objects of one kind in the API.
type kind struct {
	group      string
	resource   string
	namespaced bool
}

const nativeGroup = "bulkhead.dev"

var kinds = map[string]kind{
	policy.KindPolicy:                     {nativeGroup, "policies", true},
	policy.KindGlobalPolicy:               {nativeGroup, "globalpolicies", false},
	policy.KindAddressGroup:               {nativeGroup, "addressgroups", false},
	policy.KindNetworkPolicy:              {"networking.k8s.io", "networkpolicies", true},
	policy.KindClusterNetworkPolicy:       {policy.ClusterGroup, "clusternetworkpolicies", false},
	policy.KindAdminNetworkPolicy:         {policy.ClusterGroup, "adminnetworkpolicies", false},
	policy.KindBaselineAdminNetworkPolicy: {policy.ClusterGroup, "baselineadminnetworkpolicies", false},
}

func (o *object) name() api.PolicyName {
	return api.PolicyName{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}
}

// String returns the name that the daemon uses, such as "Policy shop/db".
func (o *object) String() string {
	name := describe(o.name())
	if o.isShadow() {
		name += " (shadow)"
	}
	return name
}

// collection returns the API path of the objects of its kind and namespace.
func (o *object) collection() string {
	k, isPolicy := kinds[o.Kind]
	switch {
	case !isPolicy:
		return "/api/v1/namespaces"
	case k.namespaced:
		return "/apis/" + o.APIVersion + "/namespaces/" + o.Namespace + "/" + k.resource
	}
	return "/apis/" + o.APIVersion + "/" + k.resource
}

func (o *object) path() string { return o.collection() + "/" + o.Name }

func (o *object) clone() *object {
	return &object{o.TypeMeta, *o.ObjectMeta.DeepCopy(), maps.Clone(o.Spec)}
}

// manifest returns a copy without the fields that the API server or kubectl maintain.
func (o *object) manifest() *object {
	out := o.clone()
	out.ObjectMeta = metav1.ObjectMeta{Name: o.Name, Namespace: o.Namespace, Labels: out.Labels, Annotations: out.Annotations}
	delete(out.Annotations, lastApplied)
	return out
}

func (o *object) hasModeField() bool {
	return o.Kind == policy.KindPolicy || o.Kind == policy.KindGlobalPolicy
}

func (o *object) isShadow() bool {
	byField := o.hasModeField() && o.Spec["mode"] == policy.ModeShadow
	return byField || o.Annotations[policy.ModeAnnotation] == policy.ModeShadow
}

func (o *object) makeShadow() {
	if o.hasModeField() {
		o.Spec["mode"] = policy.ModeShadow
	} else {
		metav1.SetMetaDataAnnotation(&o.ObjectMeta, policy.ModeAnnotation, policy.ModeShadow)
	}
}

// promoted returns the enforced policy that a shadow stands for.
func (o *object) promoted() *object {
	out := o.manifest()
	out.Name = strings.TrimSuffix(o.Name, policy.ShadowSuffix)
	delete(out.Annotations, policy.ModeAnnotation)
	delete(out.Spec, "mode")
	return out
}

// applied merges want into the live object, which may be nil, as "kubectl apply" does. It also maintains
// kubectl's annotation, so that both tools can be used on the same object.
func applied(live, want *object) *object {
	out := want.manifest()
	record := want.manifest()
	if live != nil {
		var previous object
		_ = json.Unmarshal([]byte(live.Annotations[lastApplied]), &previous) // it may be absent
		out.ObjectMeta = *live.ObjectMeta.DeepCopy()
		out.ManagedFields = nil // the server keeps them
		out.Labels = mergeKeys(live.Labels, previous.Labels, record.Labels)
		out.Annotations = mergeKeys(live.Annotations, previous.Annotations, record.Annotations)
	}
	delete(out.Annotations, lastApplied)
	if data, err := record.asKubectlRecords(); err == nil && len(data) <= maxLastApplied {
		metav1.SetMetaDataAnnotation(&out.ObjectMeta, lastApplied, string(data))
	}
	return out
}

// asKubectlRecords encodes the object exactly as kubectl does for its last-applied annotation. A later "kubectl apply" of
// the same manifest then reports it as unchanged.
func (o *object) asKubectlRecords() ([]byte, error) {
	meta := map[string]any{"name": o.Name, "annotations": orEmpty(o.Annotations)}
	if o.Namespace != "" {
		meta["namespace"] = o.Namespace
	}
	if len(o.Labels) > 0 {
		meta["labels"] = o.Labels
	}
	data, err := json.Marshal(map[string]any{"apiVersion": o.APIVersion, "kind": o.Kind, "metadata": meta, "spec": o.Spec})
	return append(data, '\n'), err
}

// mergeKeys merges the wanted labels or annotations into the live ones. previous has those of the last apply. A live key
// that want lacks is dropped if it is in previous or belongs to Bulkhead. Other live keys belong to other writers, and stay.
//
// mergeKeys also modifies want, which the caller records as last applied: it removes the entries that another writer has
// already set to the same value. A later apply that omits them then does not delete them.
func mergeKeys(live, previous, want map[string]string) map[string]string {
	out := map[string]string{}
	for key, value := range live {
		_, owned := previous[key]
		if !owned && !strings.HasPrefix(key, nativeGroup+"/") {
			out[key] = value
		}
	}
	for key, value := range want {
		if other, foreign := out[key]; foreign && other == value {
			delete(want, key)
		}
		out[key] = value
	}
	return out
}

func sameContent(a, b *object) bool {
	a = a.manifest()
	b = b.manifest()
	return maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations) && reflect.DeepEqual(a.Spec, b.Spec)
}

// edit is the change of one object. Before is nil for a creation, and after for a deletion.
type edit struct{ before, after *object }

func (e edit) object() *object { return cmp.Or(e.after, e.before) }

func (e edit) isOfPolicy() bool { return e.object().Kind != "Namespace" }

func (e edit) isUpdate() bool { return e.before != nil && e.after != nil }

func (e edit) shared() gitops.Edit {
	return gitops.Edit{Before: (*gitops.Object)(e.before), After: (*gitops.Object)(e.after)}
}
