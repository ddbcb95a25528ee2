package kubesync

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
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
