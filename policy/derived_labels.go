package policy

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// SeesDerivedLabels reports whether the pod selectors of a kind of policy match the labels that Bulkhead derives, such as
// [identity.ServiceLabel]. The kinds that Kubernetes defines mean the same under every engine, so they see only a pod's
// own labels.
func SeesDerivedLabels(kind string) bool { return kind == KindPolicy || kind == KindGlobalPolicy }

// PodLabels returns the labels of a workload that the policy's pod selectors see. The caller must not modify them.
func (p *Policy) PodLabels(w *identity.Workload) identity.Labels {
	if SeesDerivedLabels(p.Kind) {
		return w.NativeLabels()
	}
	return w.Labels
}

// compilePodSelector is like compileSelector for a pod selector in a policy of the given kind.
func compilePodSelector(kind string, s *metav1.LabelSelector) *selector {
	out := compileSelector(s)
	if out == nil || !SeesDerivedLabels(kind) {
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
		t := &s.terms[i]
		if t.derived && !t.admits(w.Label(t.key)) || !t.derived && !t.matches(w.Labels) {
			return false
		}
	}
	return true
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
