package backend

import (
	"bytes"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Applier is the way to apply files, so that their live objects lose the fields that the files lack. Each form of
// "kubectl apply" removes only the fields that it has set itself. The zero value stands for the client-side form.
type Applier struct {
	Controller string // the tool that would revert any live edit
	Manager    string // the field manager for a server-side apply
	Replace    bool   // neither form would do, so the objects must be replaced, as "policy apply" does
}

// ApplierOf returns the way to apply some policies. If their objects cannot be read, it is to replace them.
func (b *Cluster) ApplierOf(ctx context.Context, policies []policy.Policy) Applier {
	live, err := b.objectsOf(ctx, policies)
	ways := map[Applier]bool{}
	for _, o := range live {
		if controller := managedBy(edit{o, o}); controller != "" {
			return Applier{Controller: controller}
		}
		ways[o.applier()] = true
	}
	if err != nil || len(ways) > 1 {
		return Applier{Replace: true}
	}
	for way := range ways {
		return way
	}
	return Applier{}
}

// objectsOf returns the live objects of those policies that exist, with one request for each kind and namespace.
func (b *Cluster) objectsOf(ctx context.Context, policies []policy.Policy) (out []*object, _ error) {
	type collection struct{ kind, namespace string }
	listed := map[collection]bool{}
	live := map[policy.Key]*object{}
	for _, p := range policies {
		if c := (collection{p.Kind, p.Namespace}); !listed[c] {
			listed[c] = true
			like, err := decode(p.Text)
			if err != nil {
				return out, err
			}
			like.Namespace = p.Namespace
			list, err := b.list(ctx, like)
			if err != nil {
				return out, err
			}
			for _, o := range list {
				live[policy.Key(o.name())] = o
			}
		}
		if o := live[p.Key()]; o != nil {
			out = append(out, o)
		}
	}
	return out, nil
}

// applier returns the way to apply an object that no controller manages.
func (o *object) applier() Applier {
	var manager string
	owners := 0
	for _, f := range o.ManagedFields {
		if f.FieldsV1 == nil || !bytes.Contains(f.FieldsV1.GetRawBytes(), []byte(`"f:spec"`)) {
			continue
		}
		owners++
		if f.Operation == metav1.ManagedFieldsOperationApply {
			manager = f.Manager
		}
	}

	switch {
	case manager != "" && owners == 1:
		return Applier{Manager: manager}
	case manager == "" && o.Annotations[lastApplied] != "":
		return Applier{}
	}
	return Applier{Replace: true}
}

// Resource returns the name under which kubectl knows the kind of a policy.
func Resource(name api.PolicyName) string {
	k := kinds[name.Kind]
	return k.resource + "." + k.group
}
