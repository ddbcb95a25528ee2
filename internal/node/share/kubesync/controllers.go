package kubesync

import (
	"context"
	"fmt"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// controllerObject has the relevant fields of a Deployment and of a StatefulSet.
type controllerObject struct {
	Metadata struct{ Name string }
	Spec     struct {
		Selector       metav1.LabelSelector
		Template       struct{ Metadata metav1.ObjectMeta }
		Paused         bool
		UpdateStrategy struct {
			Type          string
			RollingUpdate struct{ Partition int }
		}
	}
}

// rolls reports whether the controller replaces all its pods when its template changes.
func (o controllerObject) rolls() bool {
	return !o.Spec.Paused && o.Spec.UpdateStrategy.Type != "OnDelete" && o.Spec.UpdateStrategy.RollingUpdate.Partition == 0
}

// Controllers reads the Deployments and StatefulSets of a namespace.
func (k *API) Controllers(ctx context.Context, namespace string) (out []state.Controller, _ error) {
	for _, kind := range []string{"deployment", "statefulset"} {
		err := restclient.List(ctx, k.Client(), "/apis/apps/v1/namespaces/"+namespace+"/"+kind+"s", func(o controllerObject) {
			out = append(out, state.Controller{
				Kind: kind, Name: o.Metadata.Name, Selector: o.Spec.Selector, Labels: o.Spec.Template.Metadata.Labels,
				Rolls: o.rolls(),
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// WithManagers reads a policy again, because the daemon's copy lacks the managed fields.
func (k *API) WithManagers(ctx context.Context, known *gitops.Object) (out *gitops.Object, _ error) {
	at := "/apis/" + known.APIVersion
	if known.Namespace != "" {
		at += "/namespaces/" + known.Namespace
	}
	kinds := live.Kinds()
	i := slices.IndexFunc(kinds, func(kind live.Kind) bool { return kind.One() == known.Kind })
	if i < 0 {
		return nil, fmt.Errorf("kind %q is not a policy", known.Kind)
	}
	err := k.Client().Get(ctx, path.Join(at, string(kinds[i]), known.Name), &out)
	return out, err
}
