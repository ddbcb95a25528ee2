package effect

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// maxLabelledNamespaces limits the namespaces in which one selector gets stand-ins. They represent the others.
const maxLabelledNamespaces = 4

// addLabelled adds stand-ins for the namespaces and pods that selectors name. Labels that exactly one known service has
// are taken to mean that service. All others get a stand-in, because a future pod with them gets the same permissions.
func (u *Universe) addLabelled() {
	for _, s := range u.terms.scopes {
		u.addNamespaces(s)
	}

	added := map[string]bool{}
	for _, s := range u.terms.scopes {
		for _, example := range examplesOf(s.pods) {
			s.pods = &metav1.LabelSelector{MatchLabels: example}
			namespaces := u.namespacesOf(s)
			for _, n := range namespaces[:min(len(namespaces), maxLabelledNamespaces)] {
				if isOneService(n.matching(s)) {
					continue
				}
				if p := labelledPod(n, example); !added[p.Name] {
					added[p.Name] = true
					u.addPod(n, p)
				}
			}
		}
	}
}

// addNamespaces adds the namespaces that a scope names and that have no known pod.
func (u *Universe) addNamespaces(s scope) {
	if s.namespace != "" {
		u.namespace(s.namespace, nil)
	}
	for _, example := range examplesOf(s.namespaces) {
		if name := example[corev1.LabelMetadataName]; name != "" {
			u.namespace(name, example)
		} else {
			u.namespace("future namespaces with "+labels.FormatLabels(example), example)
		}
	}
}

func labelledPod(n *namespace, example identity.Labels) *Party {
	w := *n.future.Workload
	name := "future pods with " + labels.FormatLabels(example)
	if w.Namespace != unnamed {
		name += " in " + w.Namespace
	}

	w.ID = name
	w.Labels = example
	w.Service.Name = cmp.Or(example[identity.ServiceLabel], unnamed)
	w.ServiceAccount = identity.AccountNamed(example[identity.ServiceAccountLabel])
	return &Party{Kind: Labelled, Name: name, Workload: &w}
}

func isOneService(pods []*Party) bool {
	pods = slices.DeleteFunc(pods, func(p *Party) bool { return !p.IsService() })
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(p *Party) bool { return p.Name != pods[0].Name })
}

// examplesOf returns the least labels that a selector requires, and a variation for each further value that it names.
func examplesOf(s *metav1.LabelSelector) (out []identity.Labels) {
	if isEmpty(s) {
		return nil
	}

	const anyValue = "*"
	least := identity.Labels{}
	maps.Copy(least, s.MatchLabels)
	for _, e := range s.MatchExpressions {
		if e.Operator == metav1.LabelSelectorOpIn {
			least[e.Key] = e.Values[0]
		} else if e.Operator == metav1.LabelSelectorOpExists {
			least[e.Key] = cmp.Or(least[e.Key], anyValue)
		}
	}
	if len(least) > 0 {
		out = append(out, least)
	}

	for _, e := range s.MatchExpressions {
		values := e.Values
		if e.Operator == metav1.LabelSelectorOpDoesNotExist {
			values = []string{anyValue}
		}
		for _, value := range values {
			if value != least[e.Key] {
				variation := maps.Clone(least)
				variation[e.Key] = value
				out = append(out, variation)
			}
		}
	}
	return out
}
