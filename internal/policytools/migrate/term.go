package migrate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// requirement is a condition on one label. Keys of namespace labels start with namespacePrefix.
type requirement struct {
	key    string
	op     operator
	values []string
	not    bool
}

type operator string

const (
	opExists   operator = "has"
	opIn       operator = "in"
	opContains operator = "contains"
	opPrefix   operator = "starts with"
	opSuffix   operator = "ends with"
)

// These keys contain a space, so they cannot collide with real labels.
const (
	namespacePrefix           = "namespace "
	namespaceName             = namespacePrefix + "kubernetes.io/metadata.name"
	serviceAccountKey         = "service account"
	serviceAccountLabelPrefix = serviceAccountKey + " label "
	clusterKey                = "cluster name"
)

func (r requirement) matches(labels map[string]string) bool {
	have, ok := labels[r.key]
	switch r.op {
	case opIn:
		ok = ok && slices.Contains(r.values, have)
	case opContains:
		ok = ok && strings.Contains(have, r.values[0])
	case opPrefix:
		ok = ok && strings.HasPrefix(have, r.values[0])
	case opSuffix:
		ok = ok && strings.HasSuffix(have, r.values[0])
	}
	return ok != r.not
}

// fixesValue reports whether the requirement permits exactly one value of its label.
func (r requirement) fixesValue() bool { return r.op == opIn && !r.not && len(r.values) == 1 }

// everyPodHas reports whether a label is set on all pods.
func everyPodHas(key string) bool {
	return key == namespaceName || key == serviceAccountKey || key == clusterKey
}

// unsupported explains why a label selector cannot express the requirement, or returns "".
func (r requirement) unsupported() string {
	switch {
	case strings.HasPrefix(r.key, serviceAccountLabelPrefix) || r.key == clusterKey:
		return "selecting by " + r.key + " is not supported"
	case r.op != opExists && r.op != opIn:
		return fmt.Sprintf("the operator %q is not supported", r.op)
	}
	return ""
}

// term is a conjunction of requirements. An empty term matches everything.
type term []requirement

// inNamespace returns a term for one namespace, or for all if the name is empty.
func inNamespace(name string) term {
	if name == "" {
		return nil
	}
	return term{{key: namespaceName, op: opIn, values: []string{name}}}
}

func (t term) matches(labels map[string]string) bool {
	return !slices.ContainsFunc(t, func(r requirement) bool { return !r.matches(labels) })
}

func (t term) unsupported() string {
	for _, r := range t {
		if why := r.unsupported(); why != "" {
			return why
		}
	}
	return ""
}

// forPods simplifies the term for pods. It returns false if the term contradicts itself or excludes all pods.
func (t term) forPods() (term, bool) {
	fixed := map[string]string{} // labels that can have only one value
	var out term
	for _, r := range t {
		if _, seen := fixed[r.key]; !seen && r.fixesValue() && r.key != orchestratorKey {
			fixed[r.key] = r.values[0]
			out = append(out, r)
		}
	}
	fixed[orchestratorKey] = "k8s"
	for _, r := range t {
		_, known := fixed[r.key]
		emptyList := r.op == opIn && len(r.values) == 0
		switch {
		case known || emptyList: // the result is the same for all pods that match, so decide it here
			if !r.matches(fixed) {
				return nil, false
			}
		case r.op == opExists && everyPodHas(r.key): // always true, unless it is negated
			if r.not {
				return nil, false
			}
		default:
			out = append(out, r)
		}
	}
	return out, true
}

// selectors returns the supported requirements as label selectors.
func (t term) selectors() (pods, namespaces *metav1.LabelSelector) {
	pods = &metav1.LabelSelector{}
	namespaces = &metav1.LabelSelector{}
	for _, r := range t {
		if r.unsupported() != "" {
			continue
		}
		s := pods
		key, ofNamespace := strings.CutPrefix(r.key, namespacePrefix)
		if ofNamespace {
			s = namespaces
		}
		if key == serviceAccountKey {
			key = identity.ServiceAccountLabel
			r.values = labelValues(r.values)
		}
		if _, taken := s.MatchLabels[key]; !taken && r.fixesValue() {
			metav1.AddLabelToSelector(s, key, r.values[0])
			continue
		}
		for name, x := range selectorOperators {
			if x.op == r.op && x.not == r.not {
				s.MatchExpressions = append(s.MatchExpressions, metav1.LabelSelectorRequirement{Key: key, Operator: name, Values: r.values})
			}
		}
	}
	return pods, namespaces
}

func labelValues(names []string) (out []string) {
	for _, name := range names {
		out = append(out, identity.LabelValue(name))
	}
	return out
}

var selectorOperators = map[metav1.LabelSelectorOperator]requirement{
	metav1.LabelSelectorOpIn:           {op: opIn},
	metav1.LabelSelectorOpNotIn:        {op: opIn, not: true},
	metav1.LabelSelectorOpExists:       {op: opExists},
	metav1.LabelSelectorOpDoesNotExist: {op: opExists, not: true},
}

// isOwnNamespace reports whether a namespace selector selects exactly the object's namespace.
func (o *object) isOwnNamespace(s *metav1.LabelSelector) bool {
	_, own := inNamespace(o.Namespace).selectors()
	return o.Namespace != "" && reflect.DeepEqual(s, own)
}

// podPeers returns the peer, if any, for the pods that a term matches.
func (r ruleContext) podPeers(v value, t term) []policy.Peer {
	t, ok := t.forPods()
	if !ok {
		return nil
	}
	if why := t.unsupported(); why != "" && !r.ignore(v, why) {
		return nil
	}
	pods, namespaces := t.selectors()
	if v.object.isOwnNamespace(namespaces) { // omit an implied selector, but never both
		namespaces = nil
	} else if pods.Size() == 0 {
		pods = nil
	}
	return []policy.Peer{{PodSelector: pods, NamespaceSelector: namespaces}}
}

// podSubjects returns the terms that can select pods. A subject cannot be approximated safely. A policy both allows
// and isolates, so selecting more or fewer pods would make it looser for some traffic and stricter for other traffic.
func podSubjects(v value, terms []term) []term {
	var out []term
	for _, t := range terms {
		if t, ok := t.forPods(); ok {
			out = append(out, t)
			if why := t.unsupported(); why != "" {
				v.report(NotConvertible, "%s; select the pods by label", why)
			}
		}
	}
	if len(out) == 0 {
		v.report(NotConvertible, "cannot select any pod; check the selector and metadata.namespace")
	}
	return out
}
