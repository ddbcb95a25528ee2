package identity

import (
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SelectorOf is like [Selectors.Of] for a single service. order lists the preferred labels; nil means [DefaultLabelOrder].
func (v *View) SelectorOf(s Service, order []string) (sel metav1.LabelSelector, exact bool) {
	return v.Selectors(s.Namespace, order).Of(s)
}

// Neighbourhoods returns [Workload.Neighbourhoods] of all known workloads, sorted. Do not base verdicts on the result:
// every workload adds to it, and could thus change what another workload may reach.
func (v *View) Neighbourhoods() []netip.Prefix { return v.around }
