package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// FrontOf describes the share of a Kubernetes Service's calls that some orders concern. It returns false unless the
// Service has both ready backends that they cover and others. The result has no Problem if the Service itself does not keep
// the proxy from choosing another backend. earlier has the other quarantines, and may be nil.
func FrontOf(ks *identity.KubeService, backends []*identity.Workload, orders []QuarantineOrder, earlier *Ordered) (api.QuarantinedFront, bool) {
	front := api.QuarantinedFront{Name: ks.Namespace + "/" + ks.Name, Problem: whyNotBalancedAgain(ks)}
	var pods []string
	isConcerned := false
	for _, w := range backends {
		if w.Unready {
			continue
		}
		front.Backends++
		isNew := slices.ContainsFunc(orders, func(o QuarantineOrder) bool { return o.Covers(w) })
		if isNew || earlier.Covers(w) {
			front.Quarantined++
		}
		isConcerned = isConcerned || isNew
		// Without its labels a pod may leave its service, and thereby the quarantine of that service.
		if slices.ContainsFunc(orders, func(o QuarantineOrder) bool { return o.QuarantineTarget == WorkloadTarget(w) }) {
			pods = append(pods, w.Name)
		}
	}

	if len(pods) > 0 && len(ks.Selector) > 0 {
		slices.Sort(pods)
		key := slices.Min(slices.Collect(maps.Keys(ks.Selector)))
		front.Detach = fmt.Sprintf("kubectl label pod -n %s %s %s-", ks.Namespace, strings.Join(slices.Compact(pods), " "), key)
	}
	return front, isConcerned && front.Quarantined < front.Backends
}

// whyNotBalancedAgain returns why dropping the first packet does not lead every call to another backend of a Service, or "".
func whyNotBalancedAgain(ks *identity.KubeService) string {
	hasNodePort := func(p identity.ServicePort) bool { return p.NodePort != 0 }
	isUDP := func(p identity.ServicePort) bool { return p.Protocol == identity.UDP }
	switch {
	case len(ks.Addrs) == 0:
		return "it is headless, so its clients choose the pod"
	case ks.Affinity:
		return "its sessionAffinity keeps a client at one pod"
	case ks.InternalLocal:
		return "its internalTrafficPolicy keeps a client at the pods of its node"
	case slices.ContainsFunc(ks.Ports, hasNodePort) || len(ks.ClusterIPs) > 0 && len(ks.Addrs) > len(ks.ClusterIPs):
		return "the calls of outside clients are not balanced again"
	case slices.ContainsFunc(ks.Ports, isUDP):
		return "a UDP datagram is not sent again"
	}
	return ""
}
