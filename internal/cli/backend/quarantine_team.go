package backend

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A team cannot ask a daemon which pods run, and a ServiceGraph omits replicas, so the preview of its quarantine reads the
// objects of its namespace. That is optional: a quarantine is urgent, and must not fail for it.

// endedPods returns the quarantined pods that belonged to the services of some lifts, and no longer run.
func (b *Cluster) endedPods(ctx context.Context, lifts []state.QuarantineOrder) (names []string) {
	for _, lift := range lifts {
		if lift.Kind != api.QuarantineOfService {
			continue
		}
		list, _, _ := b.annotatedQuarantines(ctx, lift.Namespace) // writing the lift reports a failure
		pods, known := b.runningPods(ctx, lift.Namespace)
		for _, o := range list {
			runs := slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Name == o.Name })
			if o.Service == lift.String() && known && !runs {
				names = append(names, o.String())
			}
		}
	}
	return names
}

func (b *Cluster) runningPods(ctx context.Context, namespace string) (_ []corev1.Pod, known bool) {
	var pods corev1.PodList
	err := b.kube.Get(ctx, namespaceObject(namespace).path()+"/pods", &pods)
	hasEnded := func(p corev1.Pod) bool {
		return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	}
	return slices.DeleteFunc(pods.Items, hasEnded), err == nil
}

// frontsAsTeam returns the Kubernetes Services of which some orders cover only a part.
func (b *Cluster) frontsAsTeam(ctx context.Context, orders []state.QuarantineOrder) (out []api.QuarantinedFront) {
	namespace := orders[0].Namespace
	var services corev1.ServiceList
	if b.kube.Get(ctx, namespaceObject(namespace).path()+"/services", &services) != nil {
		return nil
	}
	pods, _ := b.runningPods(ctx, namespace)
	known := b.servicesIn(ctx, namespace)

	for _, s := range services.Items {
		var backends []*identity.Workload
		for _, p := range pods {
			if len(s.Spec.Selector) > 0 && p.Status.PodIP != "" && labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(p.Labels)) {
				backends = append(backends, backendOf(&p, known))
			}
		}
		ks := &identity.KubeService{Namespace: namespace, Name: s.Name, Selector: s.Spec.Selector}
		if front, concerned := state.FrontOf(ks, backends, orders, nil); concerned {
			front.Problem = "only administrators can see whether the proxy chooses another pod"
			out = append(out, front)
		}
	}
	slices.SortFunc(out, func(a, b api.QuarantinedFront) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// backendOf returns the part of a pod that [state.FrontOf] reads.
func backendOf(p *corev1.Pod, services []api.Service) *identity.Workload {
	w := &identity.Workload{Namespace: p.Namespace, Name: p.Name}
	w.Unready = slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue
	})
	if i := slices.IndexFunc(services, func(s api.Service) bool { return slices.Contains(s.Workloads, p.Name) }); i >= 0 {
		w.Service, _ = identity.ParseService(services[i].Name) // it is a stored name
	}
	return w
}
