package kubesync

import (
	"cmp"
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/node/base/leader"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// newElector returns this daemon's candidate. The Lease is named after the DaemonSet and is deleted with it. Daemons
// that run outside a DaemonSet use kube-system/bulkhead.
func (k *API) newElector() *leader.Elector {
	namespace, name, _ := strings.Cut(cmp.Or(k.cfg.Kubernetes.DaemonSet, "kube-system/bulkhead"), "/")
	return &leader.Elector{
		Client: k.source.Client(), Namespace: namespace, Name: name, Identity: k.cfg.Node, Now: k.now, Candidates: k.NodeCount,
		Owners: func(ctx context.Context) ([]metav1.OwnerReference, error) {
			if k.cfg.Kubernetes.DaemonSet == "" {
				return nil, nil
			}
			return k.source.DaemonSetOwner(ctx, namespace, name)
		},
		Report: func(err error) {
			switch {
			case err == nil:
				k.health.Warn("election", "")
			case apierrors.IsForbidden(err): // the source reports an unreachable server
				k.health.Warn("election", "no daemon is elected to write results to the Kubernetes API: "+err.Error()+"; allow get, create and update of this Lease")
			}
		},
	}
}

// Leading reports whether this daemon is elected to write cluster-wide results to the API server.
func (k *API) Leading() bool { return k != nil && k.elector != nil && k.elector.Leading() }

// NodeCount returns the number of Node objects.
func (k *API) NodeCount() (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, o := range k.objects {
		if o.Kind == live.Nodes {
			n++
		}
	}
	return n
}
