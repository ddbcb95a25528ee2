package lint

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// nameLabel is set on every namespace, to its name.
const nameLabel = "kubernetes.io/metadata.name"

// valueSet is the set of values that a selector admits for one label, including the absence of the
// label. The terms of a selector are ANDed and each has one key, so two selectors can be compared
// key by key.
type valueSet struct {
	absent   bool     // a workload without the label is admitted
	inverted bool     // values lists the excluded values instead of the admitted ones
	values   []string // sorted and unique
}

var anything = valueSet{absent: true, inverted: true}

func (c valueSet) admits(value string, has bool) bool {
	if !has {
		return c.absent
	}
	return slices.Contains(c.values, value) != c.inverted
}

func (c valueSet) empty() bool { return !c.absent && !c.inverted && len(c.values) == 0 }

// single reports whether exactly one value is admitted.
func (c valueSet) single() bool { return !c.absent && !c.inverted && len(c.values) == 1 }

func (c valueSet) and(d valueSet) valueSet {
	out := valueSet{absent: c.absent && d.absent}
	switch {
	case c.inverted && d.inverted:
		out.inverted = true
		out.values = ordered.Union(c.values, d.values)
	case c.inverted:
		out.values = without(d.values, c.values)
	case d.inverted:
		out.values = without(c.values, d.values)
	default:
		out.values = slices.DeleteFunc(slices.Clone(c.values), func(v string) bool { return !slices.Contains(d.values, v) })
	}
	return out
}

// within reports whether c is a subset of d.
func (c valueSet) within(d valueSet) bool {
	if c.absent && !d.absent {
		return false
	}
	switch {
	case c.inverted && d.inverted:
		return len(without(d.values, c.values)) == 0
	case c.inverted:
		return false // an infinite set is not a subset of a finite one
	}
	return !slices.ContainsFunc(c.values, func(v string) bool { return !d.admits(v, true) })
}

func without(list, drop []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(v string) bool { return slices.Contains(drop, v) })
}

// labels represents a selector as the admitted values for each key. A missing key is unconstrained, so the nil map
// matches everything.
type labels map[string]valueSet

// readLabels converts a selector. A nil selector matches everything.
func readLabels(s *metav1.LabelSelector) labels {
	out := labels{}
	if s == nil {
		return out
	}
	for k, v := range s.MatchLabels {
		out.add(k, valueSet{values: []string{v}})
	}
	for _, e := range s.MatchExpressions {
		out.add(e.Key, termOf(e))
	}
	return out
}

func termOf(e metav1.LabelSelectorRequirement) valueSet {
	values := ordered.Union(e.Values)
	switch e.Operator {
	case metav1.LabelSelectorOpIn:
		return valueSet{values: values}
	case metav1.LabelSelectorOpNotIn:
		return valueSet{absent: true, inverted: true, values: values}
	case metav1.LabelSelectorOpExists:
		return valueSet{inverted: true}
	case metav1.LabelSelectorOpDoesNotExist:
		return valueSet{absent: true}
	}
	return valueSet{}
}

func (l labels) add(key string, c valueSet) {
	if have, ok := l[key]; ok {
		c = have.and(c)
	}
	l[key] = c
}

func (l labels) valuesOf(key string) valueSet {
	if c, ok := l[key]; ok {
		return c
	}
	return anything
}

func (l labels) matches(have identity.Labels) bool {
	for k, c := range l {
		if v, has := have[k]; !c.admits(v, has) {
			return false
		}
	}
	return true
}

// matchesPod is like matches for a pod selector. It always includes the workload's derived labels. A policy that uses
// them although its kind cannot see them is reported by [linter.derivedLabels].
func (l labels) matchesPod(w *identity.Workload) bool {
	for k, c := range l {
		if !c.admits(w.LabelAmong(k, c.values...)) {
			return false
		}
	}
	return true
}

// contradiction returns a key for which the selector admits neither a value nor absence, or "".
func (l labels) contradiction() (first string) {
	for k, c := range l {
		if c.empty() && (first == "" || k < first) {
			first = k
		}
	}
	return first
}

// within reports whether m matches every workload that l matches.
func (l labels) within(m labels) bool {
	for k, c := range m {
		if !l.valuesOf(k).within(c) {
			return false
		}
	}
	return true
}

// disjoint reports whether no workload can be admitted by both.
func (l labels) disjoint(m labels) bool {
	for k, c := range m {
		if l.valuesOf(k).and(c).empty() {
			return true
		}
	}
	return l.contradiction() != "" // an unsatisfiable l is disjoint from any m
}

// matchesAll reports whether the selector admits everything.
func (l labels) matchesAll() bool {
	for _, c := range l {
		if !c.absent || !c.inverted || len(c.values) > 0 {
			return false
		}
	}
	return true
}

// pods selects workloads by their labels and those of their namespaces.
type pods struct {
	namespaces labels
	own        labels // the selector for the labels of the pod itself
}

// inNamespace returns a selector for the pods in one namespace that match own.
func inNamespace(name string, own labels) pods {
	return pods{labels{nameLabel: {values: []string{name}}}, own}
}

func (p pods) match(w *identity.Workload) bool {
	return !w.HostNetwork && p.matchWherever(w)
}

// matchWherever is like match, but also matches host-network workloads.
func (p pods) matchWherever(w *identity.Workload) bool {
	return p.namespaces.matches(namespaceLabels(w)) && p.own.matchesPod(w)
}

func namespaceLabels(w *identity.Workload) identity.Labels {
	if w.NamespaceLabels[nameLabel] != "" {
		return w.NamespaceLabels
	}
	out := identity.Labels{nameLabel: w.Namespace}
	maps.Copy(out, w.NamespaceLabels)
	return out
}

func (p pods) within(q pods) bool { return p.namespaces.within(q.namespaces) && p.own.within(q.own) }

func (p pods) disjoint(q pods) bool {
	return p.namespaces.disjoint(q.namespaces) || p.own.disjoint(q.own)
}

func (p pods) never() bool { return p.namespaces.contradiction() != "" || p.own.contradiction() != "" }
