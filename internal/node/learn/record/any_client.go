package record

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// admitsAnyClient reports whether a rule allows every pod or every address on some port. Another rule may still deny
// some of them, so this errs towards calling a workload open.
func admitsAnyClient(set *policy.Set, w *identity.Workload) bool {
	for _, p := range set.About(w, policy.Ingress) {
		for i, r := range p.Rules(policy.Ingress) {
			everyone := len(r.Peers) == 0 || slices.ContainsFunc(r.Peers, isEveryone)
			if everyone && r.Action == policy.ActionAllow && (r.Expires.IsZero() || !set.Expired(p, policy.Ingress, i)) {
				return true
			}
		}
	}
	return false
}

func isEveryone(p policy.Peer) bool {
	all := func(s *metav1.LabelSelector) bool { return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 }
	if p.IPBlock != nil {
		return strings.HasSuffix(p.IPBlock.CIDR, "/0") && len(p.IPBlock.Except) == 0 && !p.External
	}
	return p.Network == policy.NetworkCluster || (p.NamespaceSelector != nil && all(p.NamespaceSelector) && all(p.PodSelector))
}
