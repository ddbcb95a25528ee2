package identity

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Bulkhead derives these labels for the pod selectors of its own policy kinds. They are computed from the fields of a
// workload and are never stored in [Workload.Labels]. They therefore take no memory, a pod's own label with the same
// key has no effect on them, and the selectors of NetworkPolicies and Services do not see them.
const (
	// ServiceLabel holds the name of the workload's service, without the namespace.
	ServiceLabel = "bulkhead.dev/service"
	// ServiceAccountLabel holds the name of a pod's service account. Workloads without one do not have it.
	ServiceAccountLabel = "bulkhead.dev/service-account"
)

var derivedLabels = [...]string{ServiceLabel, ServiceAccountLabel}

// IsDerivedLabel reports whether Bulkhead derives the label with this key.
func IsDerivedLabel(key string) bool { return key == ServiceLabel || key == ServiceAccountLabel }

// UsesDerivedLabel reports whether a selector has a term with a derived label.
func UsesDerivedLabel(s metav1.LabelSelector) bool {
	for key := range s.MatchLabels {
		if IsDerivedLabel(key) {
			return true
		}
	}
	return slices.ContainsFunc(s.MatchExpressions, func(r metav1.LabelSelectorRequirement) bool { return IsDerivedLabel(r.Key) })
}

// Label returns the value of a label as native policies see it: derived, or else the workload's own.
func (w *Workload) Label(key string) (value string, has bool) {
	switch key {
	case ServiceLabel:
		return LabelValue(w.Service.Name), w.Service.Name != ""
	case ServiceAccountLabel:
		return LabelValue(w.ServiceAccount.String()), w.ServiceAccount != Account{}
	}
	value, has = w.Labels[key]
	return value, has
}

// NativeLabels returns a new map with all labels that native policies see.
func (w *Workload) NativeLabels() Labels {
	out := make(Labels, len(w.Labels)+len(derivedLabels))
	maps.Copy(out, w.Labels)
	for _, key := range derivedLabels {
		delete(out, key)
		if value, has := w.Label(key); has {
			out[key] = value
		}
	}
	return out
}

// SameLabels reports whether two workloads have the same labels, both their own and the derived ones, and the same other
// names.
func (w *Workload) SameLabels(o *Workload) bool {
	return w.Service.Name == o.Service.Name &&
		w.ServiceAccount == o.ServiceAccount &&
		maps.Equal(w.Labels, o.Labels) &&
		slices.Equal(w.OtherNames(), o.OtherNames())
}

// LabelValue returns the value of a derived label for the name of a service or service account. That is the name itself
// if it is a valid label value. Otherwise it is the valid beginning of the name, followed by a hash of the whole.
func LabelValue(name string) string { return naming.LabelValue(name) }

// serviceListKey is the key under which a view lists the workloads with a value of [ServiceLabel]. It is not a valid
// label key, so it cannot collide with a pod's own label.
func serviceListKey(value string) listKey { return listKey{" service", value} }

// WithServiceLabel lists the workloads of all namespaces whose [ServiceLabel] has the value, or that have it as another
// name, sorted by ID.
func (v *View) WithServiceLabel(value string) []*Workload {
	x, _ := items(v.labels).Get(workloadList{listKey: serviceListKey(value)})
	return x.workloads()
}
