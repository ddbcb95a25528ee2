package policy

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// selector is a validated label selector. An omitted (null) selector is a nil pointer, which callers handle: in a peer, a nil
// pod selector selects all pods, and a nil namespace selector means the policy's own namespace.
//
// The API says: "A label selector is a label query over a set of resources. The result of matchLabels and
// matchExpressions are ANDed. An empty label selector matches all objects. A null label selector
// matches no objects."
type selector struct{ terms []term }

type term struct {
	key     string
	op      metav1.LabelSelectorOperator
	values  []string
	derived bool // the key names a derived label, and the policy is of a kind that sees derived labels
}

// compileSelector compiles a selector that check has validated.
func compileSelector(s *metav1.LabelSelector) *selector {
	if s == nil {
		return nil
	}
	out := &selector{}
	for _, k := range sortedKeys(s.MatchLabels) {
		// "matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is
		// equivalent to an element of matchExpressions, whose key field is "key", the operator is
		// "In", and the values array contains only "value"."
		out.terms = append(out.terms, term{key: k, op: metav1.LabelSelectorOpIn, values: []string{s.MatchLabels[k]}})
	}
	for _, e := range s.MatchExpressions {
		out.terms = append(out.terms, term{key: e.Key, op: e.Operator, values: slices.Clone(e.Values)})
	}
	return out
}

func (s *selector) empty() bool { return len(s.terms) == 0 }

func (s *selector) matches(l identity.Labels) bool {
	for i := range s.terms {
		if !s.terms[i].matches(l) {
			return false
		}
	}
	return true
}

func (t *term) matches(l identity.Labels) bool {
	value, has := l[t.key]
	return t.admits(value, has)
}

// admits reports whether a label satisfies the term. A missing label satisfies NotIn and DoesNotExist, as in
// labels.Requirement.Matches of k8s.io/apimachinery. An unknown operator matches nothing.
func (t *term) admits(value string, has bool) bool {
	switch t.op {
	case metav1.LabelSelectorOpIn:
		return has && slices.Contains(t.values, value)
	case metav1.LabelSelectorOpNotIn:
		return !has || !slices.Contains(t.values, value)
	case metav1.LabelSelectorOpExists:
		return has
	case metav1.LabelSelectorOpDoesNotExist:
		return !has
	}
	return false
}
