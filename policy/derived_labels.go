package policy

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// PodLabels returns the labels of a workload that the policy's pod selectors see. Only the native kinds see derived labels,
// such as [identity.ServiceLabel], because a policy of a Kubernetes kind must mean the same under every engine. The caller
// must not modify the result.
func (p *Policy) PodLabels(w *identity.Workload) identity.Labels {
	if p.Native() {
		return w.NativeLabels()
	}
	return w.Labels
}

// compilePodSelector is like compileSelector for a pod selector of a policy.
func compilePodSelector(p *Policy, s *metav1.LabelSelector) *selector {
	out := compileSelector(s)
	if out == nil || !p.Native() {
		return out
	}
	for i := range out.terms {
		out.terms[i].derived = identity.IsDerivedLabel(out.terms[i].key)
	}
	return out
}

// matchesPod reports whether a pod selector matches a workload.
func (s *selector) matchesPod(w *identity.Workload) bool {
	for i := range s.terms {
		if !s.terms[i].matchesPod(w) {
			return false
		}
	}
	return true
}

func (t *term) matchesPod(w *identity.Workload) bool {
	if t.derived || t.key == identity.ContainerLabel {
		return t.admits(w.LabelAmong(t.key, t.values...))
	}
	return t.matches(w.Labels)
}

// candidates returns a superset of the workloads that the term matches. ok is false if the view has no index for it.
func (t *term) candidates(v *identity.View) (list []*identity.Workload, ok bool) {
	switch {
	case t.op != metav1.LabelSelectorOpIn || len(t.values) != 1:
		return nil, false
	case !t.derived:
		return v.Labelled(t.key, t.values[0]), true
	case t.key == identity.ServiceLabel:
		return v.WithServiceLabel(t.values[0]), true
	}
	return nil, false
}
