package exposure

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// findImageLimits describes the permissions that rest on a label which a container has from its image. It lists each for
// the service of that container, and for those whose policy grants it.
func (s *survey) findImageLimits() map[identity.Service][]string {
	out := map[identity.Service][]string{}
	for _, w := range s.withImageLabels() {
		for _, p := range s.set.Policies() {
			describe := func(keys []string) string {
				return fmt.Sprintf("a permission of %s rests on the label %s, which %s has from its image; any image can have it",
					p.Key(), strings.Join(keys, " and "), s.universe.Words.InSentence(w.Service))
			}
			allowing := slices.DeleteFunc(slices.Concat(p.Spec.Ingress, p.Spec.Egress), func(r policy.Rule) bool { return r.Action != policy.ActionAllow })
			if keys := imageKeys(p, &p.Spec.PodSelector, p.Spec.NamespaceSelector, w); len(keys) > 0 && len(allowing) > 0 {
				out[w.Service] = append(out[w.Service], describe(keys))
			}

			var peerKeys []string
			for _, rule := range allowing {
				for _, peer := range rule.Peers {
					peerKeys = append(peerKeys, imageKeys(p, peer.PodSelector, peer.NamespaceSelector, w)...)
				}
			}
			if len(peerKeys) == 0 {
				continue
			}
			limit := describe(ordered.Union(peerKeys))
			out[w.Service] = append(out[w.Service], limit)
			for _, subject := range s.universe.Selected(p) {
				out[subject.Workload.Service] = append(out[subject.Workload.Service], limit)
			}
		}
	}
	for service, limits := range out {
		out[service] = ordered.Union(limits)
	}
	return out
}

// withImageLabels returns a workload for each service and list of inherited labels. A party alone would not do, because it
// also stands for the replicas that were given the same labels.
func (s *survey) withImageLabels() (out []*identity.Workload) {
	all := slices.Clone(s.State.View.Workloads)
	for _, party := range s.universe.Pods {
		all = append(all, party.Workload)
	}
	seen := map[[2]string]bool{}
	for _, w := range all {
		list := w.Labels[naming.InheritedLabel]
		if list == "" || w.HostNetwork {
			continue
		}
		if key := [2]string{w.Service.String(), list}; !seen[key] {
			seen[key] = true
			out = append(out, w)
		}
	}
	return out
}

// imageKeys returns the sorted keys of the inherited labels by which selectors of a policy match a workload. They may be nil.
func imageKeys(p *policy.Policy, pods, namespaces *metav1.LabelSelector, w *identity.Workload) []string {
	if pods == nil {
		return nil
	}
	keys := slices.Collect(maps.Keys(pods.MatchLabels))
	for _, term := range pods.MatchExpressions {
		if term.Operator == metav1.LabelSelectorOpIn || term.Operator == metav1.LabelSelectorOpExists {
			keys = append(keys, term.Key)
		}
	}
	keys = slices.DeleteFunc(keys, func(key string) bool {
		if key == identity.ServiceLabel || key == identity.ContainerLabel { // the service may have kept its name from the image
			key = identity.ServiceNameLabel
		}
		return !naming.IsInherited(w.Labels, key)
	})

	inNamespace := p.Namespace == "" || p.Namespace == w.Namespace
	if namespaces != nil {
		inNamespace = effect.Matches(namespaces, func(key string) (string, bool) {
			value, has := w.NamespaceLabels[key]
			return value, has
		})
	}
	if len(keys) == 0 || !inNamespace || !effect.MatchesPod(pods, w, p.Native()) {
		return nil
	}
	return ordered.Union(keys)
}
