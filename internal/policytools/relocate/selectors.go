package relocate

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// findProjectLabel sets the label by which a peer for all containers excludes the source.
func (m *mapper) findProjectLabel(list []policy.Policy) {
	for _, p := range list {
		for key, value := range p.Spec.PodSelector.MatchLabels {
			if isProjectLabel(key) && m.projects[value] != "" {
				m.projectLabel = min(cmp.Or(m.projectLabel, key), key)
			}
		}
	}
}

func (m *mapper) peer(p policy.Peer) policy.Peer {
	p.PodSelector = m.podSelector(p.PodSelector)
	p.NamespaceSelector = m.namespaceSelector(p.NamespaceSelector)
	if s := p.Service; s != nil {
		p.Service = &policy.ServiceRef{Name: s.Name, Namespace: cmp.Or(m.namespaces[s.Namespace], s.Namespace)}
	}
	return p
}

func (m *mapper) podSelector(s *metav1.LabelSelector) *metav1.LabelSelector {
	return mapValues(s, metav1.LabelSelectorOpIn, m.label)
}

func (m *mapper) namespaceSelector(s *metav1.LabelSelector) *metav1.LabelSelector {
	return mapValues(s, metav1.LabelSelectorOpIn, m.namespaceLabel)
}

// ownPeer maps a peer in a policy of the source. There, "all but the source" means "all but my own environment".
func (m *mapper) ownPeer(p policy.Peer) policy.Peer {
	p = m.peer(p)
	p.PodSelector = mapValues(p.PodSelector, metav1.LabelSelectorOpNotIn, m.label)
	p.NamespaceSelector = mapValues(p.NamespaceSelector, metav1.LabelSelectorOpNotIn, m.namespaceLabel)
	return p
}

// listedWithSource returns the namespaces and projects that a peer lists beside a source.
func (m *mapper) listedWithSource(p policy.Peer) (others []string) {
	none := &metav1.LabelSelector{}
	for _, e := range slices.Concat(cmp.Or(p.NamespaceSelector, none).MatchExpressions, cmp.Or(p.PodSelector, none).MatchExpressions) {
		rest := slices.DeleteFunc(slices.Clone(e.Values), func(value string) bool {
			return m.namespaceLabel(e.Key, value) != value || (isProjectLabel(e.Key) && m.projects[value] != "")
		})
		if e.Operator == metav1.LabelSelectorOpIn && len(rest) < len(e.Values) {
			others = append(others, rest...)
		}
	}
	return others
}

func (m *mapper) namespaceLabel(key, value string) string {
	if key == corev1.LabelMetadataName {
		return cmp.Or(m.namespaces[value], value)
	}
	return value
}

// mapValues returns a copy of a selector in which the values of one operator are mapped. Labels count as In.
func mapValues(s *metav1.LabelSelector, operator metav1.LabelSelectorOperator,
	mapped func(key, value string) string) *metav1.LabelSelector {
	if s == nil {
		return nil
	}
	out := s.DeepCopy()
	for key, value := range out.MatchLabels {
		if operator == metav1.LabelSelectorOpIn {
			out.MatchLabels[key] = mapped(key, value)
		}
	}
	for _, e := range out.MatchExpressions {
		for i, value := range e.Values {
			if e.Operator == operator {
				e.Values[i] = mapped(e.Key, value)
			}
		}
	}
	return out
}

// withoutSource excludes the source from a peer that is not limited to certain namespaces or projects.
func (m *mapper) withoutSource(p policy.Peer) policy.Peer {
	isName := func(key string) bool { return key == corev1.LabelMetadataName }
	if p.NamespaceSelector != nil && len(m.namespaces) > 0 && !limits(p.NamespaceSelector, isName) {
		p.NamespaceSelector = excluding(p.NamespaceSelector, corev1.LabelMetadataName, m.namespaces)
	}
	namesProject := func(key string) bool { // only a container outside all projects has the last label
		return isProjectLabel(key) || key == identity.ServiceLabel || key == directory.ContainerLabel
	}
	if p.Kind() == policy.PeerPods && len(m.projects) > 0 && !limits(p.PodSelector, namesProject) {
		p.PodSelector = excluding(p.PodSelector, m.projectLabel, m.projects)
	}
	return p
}

func excluding(s *metav1.LabelSelector, key string, sources Map) *metav1.LabelSelector {
	out := cmp.Or(s.DeepCopy(), &metav1.LabelSelector{})
	out.MatchExpressions = append(out.MatchExpressions, metav1.LabelSelectorRequirement{
		Key:      key,
		Operator: metav1.LabelSelectorOpNotIn,
		Values:   slices.Sorted(maps.Keys(sources)),
	})
	return out
}

// mentions reports whether a selector has a key that satisfies a condition.
func mentions(s *metav1.LabelSelector, wanted func(key string) bool) bool {
	if s == nil {
		return false
	}
	for key := range s.MatchLabels {
		if wanted(key) {
			return true
		}
	}
	return slices.ContainsFunc(s.MatchExpressions, func(e metav1.LabelSelectorRequirement) bool { return wanted(e.Key) })
}

// limits is like mentions, but counts only the requirements that list the permitted values.
func limits(s *metav1.LabelSelector, wanted func(key string) bool) bool {
	if s == nil {
		return false
	}
	listed := s.DeepCopy()
	listed.MatchExpressions = slices.DeleteFunc(listed.MatchExpressions, func(e metav1.LabelSelectorRequirement) bool {
		return e.Operator != metav1.LabelSelectorOpIn
	})
	return mentions(listed, wanted)
}
