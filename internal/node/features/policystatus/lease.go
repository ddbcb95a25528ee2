package policystatus

import (
	"context"
	"net/url"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
)

// confirmedFor is the duration of the Lease. It covers the delay between two rounds and the election of another daemon.
const confirmedFor = 3 * maxDelay

// leaseName returns NAMESPACE/NAME of the Lease that confirms the statuses.
func (w *Writer) leaseName() string { return w.kubernetes.LeaseName() + "-status" }

// confirm records that all statuses were current at some time. The Lease is deleted with the DaemonSet.
func (w *Writer) confirm(ctx context.Context, at time.Time) error {
	owners, err := w.kubernetes.LeaseOwners(ctx)
	if err != nil {
		return err
	}
	namespace, name, _ := strings.Cut(w.leaseName(), "/")
	lease := &coordinationv1.Lease{
		TypeMeta:   metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, OwnerReferences: owners},
		Spec: coordinationv1.LeaseSpec{
			RenewTime:            new(metav1.NewMicroTime(at)),
			LeaseDurationSeconds: new(int32(confirmedFor / time.Second)),
		},
	}
	return w.kubernetes.Client().Do(ctx, restclient.Request{
		Path:  servicegraph.LeasePath(w.leaseName()),
		Query: url.Values{"fieldManager": {"bulkheadd"}, "force": {"true"}},
		Patch: types.ApplyPatchType,
		Body:  lease,
	}, nil)
}
