package kubesync

import (
	"cmp"
	"context"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync/leader"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// LeaseName returns namespace/name of the election's Lease: that of the DaemonSet, if there is one.
func (k *API) LeaseName() string { return cmp.Or(k.cfg.Kubernetes.DaemonSet, "kube-system/bulkhead") }

// LeaseOwners returns the references that delete a Lease together with the DaemonSet.
func (k *API) LeaseOwners(ctx context.Context) ([]metav1.OwnerReference, error) {
	namespace, name, found := strings.Cut(k.cfg.Kubernetes.DaemonSet, "/")
	if !found {
		return nil, nil
	}
	return k.source.DaemonSetOwner(ctx, namespace, name)
}

func (k *API) newElector() *leader.Elector {
	namespace, name, _ := strings.Cut(k.LeaseName(), "/")
	return &leader.Elector{
		Client:     k.Client(),
		Namespace:  namespace,
		Name:       name,
		Identity:   k.cfg.Node,
		Now:        k.now,
		Candidates: k.NodeCount,
		Owners:     k.LeaseOwners,
		Report: func(err error) {
			switch {
			case err == nil:
				k.health.Warn("election", "")
			case apierrors.IsForbidden(err): // the source reports an unreachable server
				k.health.Warn("election", "no daemon is elected to write results to the Kubernetes API: "+err.Error()+
					"; allow get, create and update of this Lease")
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

// Client returns a client for the API server.
func (k *API) Client() *restclient.Client { return restclient.New(k.source.Client(), 30*time.Second) }

// Synced reports whether the namespaces, pods and policies of the API server are known and applied.
func (k *API) Synced() bool {
	return k.hasPolicies() && k.source.Status().Reached && !k.source.Refused(live.Namespaces)
}

// Namespaces returns the UIDs of all namespaces, by name.
func (k *API) Namespaces() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := map[string]string{}
	for _, o := range k.objects {
		if o.Kind == live.Namespaces {
			out[o.Name] = o.UID
		}
	}
	return out
}
