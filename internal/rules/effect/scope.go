package effect

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scope is the pods that a policy or one of its peers selects.
type scope struct {
	namespace  string                // used if namespaces is nil; empty means all
	namespaces *metav1.LabelSelector // may be nil
	pods       *metav1.LabelSelector // nil selects all
	native     bool                  // the selector sees derived labels
}

func subjectsOf(p *policy.Policy) scope {
	return scope{namespace: p.Namespace, namespaces: p.Spec.NamespaceSelector, pods: &p.Spec.PodSelector, native: p.Native()}
}

// peersOf returns the scope of a peer at an end in a namespace, or false if the peer does not select by labels.
func peersOf(view *identity.View, p *policy.Policy, peer policy.Peer, namespace string) (scope, bool) {
	if ref := peer.Service; ref != nil {
		s := view.KubeService(identity.Service{Namespace: cmp.Or(ref.Namespace, p.Namespace), Name: ref.Name})
		if s == nil || len(s.Selector) == 0 {
			return scope{}, false
		}
		return scope{namespace: s.Namespace, pods: &metav1.LabelSelector{MatchLabels: s.Selector}}, true
	}
	s := scope{namespace: namespace, namespaces: peer.NamespaceSelector, pods: peer.PodSelector, native: p.Native()}
	return s, peer.Kind() == policy.PeerPods
}

// Selected returns the pods that a policy selects.
func (u *Universe) Selected(p *policy.Policy) []*Party {
	if p.Kind == policy.KindAddressGroup {
		return nil
	}
	return sorted(u.matching(subjectsOf(p)))
}

// matching returns the pods of a scope. The result may have duplicates.
func (u *Universe) matching(s scope) (out []*Party) {
	for _, n := range u.namespacesOf(s) {
		out = append(out, n.matching(s)...)
	}
	return out
}

func (n *namespace) matching(s scope) (out []*Party) {
	for _, p := range n.candidates(s.pods) {
		if s.matchesLabels(p) {
			out = append(out, p)
		}
	}
	return out
}

func (s scope) matchesLabels(pod *Party) bool { return MatchesPod(s.pods, pod.Workload, s.native) }

// MatchesPod reports whether a pod selector, which may be nil, matches a workload under any of its names. native means
// that the selector sees derived labels.
func MatchesPod(s *metav1.LabelSelector, w *identity.Workload, native bool) bool {
	label := w.Label
	if len(w.OtherNames()) > 0 {
		label = lookup(w.NativeLabelsFor(s))
	}
	return Matches(s, func(key string) (string, bool) {
		if !native && identity.IsDerivedLabel(key) {
			value, has := w.Labels[key]
			return value, has
		}
		return label(key)
	})
}

// MaySelect reports whether a policy selects a pod, assuming that a cluster-wide one selects its namespace.
func MaySelect(p *policy.Policy, pod *Party) bool {
	return (p.Namespace == "" || p.Namespace == pod.Workload.Namespace) && subjectsOf(p).matchesLabels(pod)
}

// namespacesOf returns the namespaces of a scope.
func (u *Universe) namespacesOf(s scope) (out []*namespace) {
	names := []string{s.namespace}
	if s.namespaces != nil {
		names[0] = s.namespaces.MatchLabels[corev1.LabelMetadataName]
	}
	if names[0] == "" {
		names = u.namespaceNames
	}

	for _, name := range names {
		if n := u.namespaces[name]; n != nil && Matches(s.namespaces, lookup(n.future.Workload.NamespaceLabels)) {
			out = append(out, n)
		}
	}
	return out
}

// candidates returns a short list that includes the pods that a selector matches.
func (n *namespace) candidates(s *metav1.LabelSelector) []*Party {
	out := n.pods
	if s == nil {
		return out
	}

	for key, value := range s.MatchLabels {
		if list := n.byLabel[[2]string{key, value}]; len(list) < len(out) {
			out = list
		}
	}
	for _, e := range s.MatchExpressions {
		var list []*Party
		for _, value := range e.Values {
			list = append(list, n.byLabel[[2]string{e.Key, value}]...)
		}
		if e.Operator == metav1.LabelSelectorOpIn && len(list) < len(out) {
			out = list
		}
	}
	return out
}

// Matches reports whether a selector, which may be nil, matches the labels that a function looks up. Unlike the selectors
// of k8s.io/apimachinery, it does not validate the selector again, which costs far more than matching.
func Matches(s *metav1.LabelSelector, label func(key string) (string, bool)) bool {
	if s == nil {
		return true
	}
	for key, want := range s.MatchLabels {
		if value, has := label(key); !has || value != want {
			return false
		}
	}
	for _, e := range s.MatchExpressions {
		value, has := label(e.Key)
		found := has && (len(e.Values) == 0 || slices.Contains(e.Values, value))
		wanted := e.Operator == metav1.LabelSelectorOpIn || e.Operator == metav1.LabelSelectorOpExists
		if found != wanted {
			return false
		}
	}
	return true
}

func lookup(l identity.Labels) func(string) (string, bool) {
	return func(key string) (string, bool) {
		value, has := l[key]
		return value, has
	}
}

func isEmpty(s *metav1.LabelSelector) bool {
	return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0
}
