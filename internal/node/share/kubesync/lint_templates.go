package kubesync

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// templatesAge is how long pod templates are reused while the findings stay the same.
	templatesAge = 5 * time.Minute
	// maxTemplateNamespaces limits the namespaces whose templates one lint run reads.
	maxTemplateNamespaces = 32
)

// templateCache has the pod templates that may explain some lint findings. It is owned by routineReport.
type templateCache struct {
	findings  map[string]string
	fetched   time.Time
	workloads []*identity.Workload
}

// templatesFor returns a workload for each controller in the namespaces that the policies with findings name. A selector
// that matches no pod is no typo if it matches a controller without replicas. Templates are read only when there is a
// finding, because watching them on every node would be costly.
func (k *API) templatesFor(ctx context.Context, findings map[string]string, set *policy.Set, refs map[string]store.PolicyRef) []*identity.Workload {
	c := &k.templates
	if maps.Equal(c.findings, findings) && time.Since(c.fetched) < templatesAge {
		return c.workloads
	}
	*c = templateCache{findings: findings, fetched: time.Now()}

	var namespaces []string
	for _, p := range slices.Concat(set.Policies(), set.Shadows()) {
		if findings[policyKey(refs[p.Key().String()])] != "" {
			namespaces = append(namespaces, namespacesOf(p)...)
		}
	}
	slices.Sort(namespaces)
	namespaces = slices.Compact(namespaces)

	ctx, cancel := context.WithTimeout(ctx, manifestsWait)
	defer cancel()
	for _, namespace := range namespaces[:min(len(namespaces), maxTemplateNamespaces)] {
		pods, err := k.source.TemplatePods(ctx, namespace)
		if err != nil {
			k.log.Warn("pod templates not read, so a selector without pods may count as a typo", "err", err)
			c.fetched = time.Time{}
			break
		}
		for i := range pods {
			w := kube.Workload(&pods[i], k.cfg.LabelOrder)
			w.NamespaceLabels = identity.Labels{corev1.LabelMetadataName: namespace}
			if known := k.object(live.Namespaces, "", namespace); known != nil {
				w.NamespaceLabels = known.Labels
			}
			c.workloads = append(c.workloads, &w)
		}
	}
	return c.workloads
}

// namespacesOf returns the namespace of a policy, and those that its selectors name.
func namespacesOf(p *policy.Policy) []string {
	names := []string{p.Namespace}
	if s := p.Spec.NamespaceSelector; s != nil {
		names = append(names, s.MatchLabels[corev1.LabelMetadataName])
	}
	for _, rule := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
		for _, peer := range rule.Peers {
			if s := peer.NamespaceSelector; s != nil {
				names = append(names, s.MatchLabels[corev1.LabelMetadataName])
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
