package flow

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// managedByLabel is the Kubernetes recommended label that names the tool that manages a pod.
const managedByLabel = "app.kubernetes.io/managed-by"

// operatorNeeds returns the needs that let an operator reach future instances on the ports that it
// uses for the current ones. An operator is a client of the API server that calls stateful pods
// whose labels name it. Each instance still gets its own policy.
func (s *suggester) operatorNeeds(svc identity.Service, dir policy.Direction, observed []need) (out []need) {
	toAPIServer := func(e *Edge) bool { return e.Server == apiServer }
	if s.ObservedOnly || dir != policy.Egress || !slices.ContainsFunc(s.out[svc], toAPIServer) {
		return nil
	}
	for _, n := range observed {
		instance := n.peer.Service
		otherService := n.peer.Kind == identity.Pod && instance != svc
		plainPorts := len(n.ports) > 0 && n.reason == (reason{})
		if !otherService || !plainPorts || !s.isStateful(instance) {
			continue
		}
		peer := policy.Peer{PodSelector: s.managedBy(instance, svc)}
		if instance.Namespace != svc.Namespace {
			peer.NamespaceSelector = &metav1.LabelSelector{}
		}
		next := need{
			peer:     n.peer,
			explicit: &peer,
			ports:    n.ports,
			edges:    n.edges,
			reason:   inferred("operator", "an operator reaches the instances that it creates later."),
		}
		same := func(o need) bool {
			return reflect.DeepEqual(o.explicit, next.explicit) && slices.Equal(o.ports, next.ports)
		}
		if peer.PodSelector != nil && !slices.ContainsFunc(out, same) {
			out = append(out, next)
		}
	}
	return out
}

// managedBy returns a selector for all instances of an operator, or nil if the labels of this instance do not name it.
func (s *suggester) managedBy(instance, operator identity.Service) *metav1.LabelSelector {
	w := s.view.StandIn(instance)
	if len(s.members[instance]) > 0 {
		w = s.members[instance][0]
	}
	if w == nil { // it was forgotten meanwhile
		return nil
	}

	if manager := w.Labels[managedByLabel]; manager != "" && s.isNamed(operator, manager) {
		return &metav1.LabelSelector{MatchLabels: map[string]string{managedByLabel: manager}}
	}
	clusterLabels := s.selectorsIn(instance.Namespace).Cluster(instance)
	for _, key := range slices.Sorted(maps.Keys(clusterLabels)) {
		// The key of a cluster label has the operator's domain, as in "db.example.io/cluster".
		domain, _, qualified := strings.Cut(key, "/")
		parts := strings.Split(domain, ".")
		if qualified && len(parts) > 1 && s.isNamed(operator, parts[len(parts)-2]) {
			exists := metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpExists}
			return &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{exists}}
		}
	}
	return nil
}

// isNamed reports whether name is a hyphen-separated part of a service's name, or the application of one of its workloads.
func (s *suggester) isNamed(svc identity.Service, name string) bool {
	if strings.Contains("-"+svc.Name+"-", "-"+name+"-") {
		return true
	}
	return slices.ContainsFunc(s.members[svc], func(w *identity.Workload) bool { return w.Application().Name == name })
}
