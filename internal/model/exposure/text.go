package exposure

import (
	"cmp"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Describe returns a text such as "every pod → shop/db TCP/5432" for a part of a rule.
func Describe(subject string, x reasons.Permission) string {
	rule := api.ProposedRule{Service: subject, Direction: x.Direction.String(), Peer: peerText(x.Peer)}
	if p := x.Port; p != nil {
		text := cmp.Or(p.Protocol, identity.TCP).String()
		if p.Port != nil {
			text += "/" + p.Port.String()
		}
		if p.EndPort != nil {
			text += fmt.Sprintf("-%d", *p.EndPort)
		}
		rule.Ports = []string{text}
	}
	return proposal.Line(rule)
}

// subjectText names the pods that a policy selects.
func subjectText(p *policy.Policy, subjects []*effect.Party) string {
	if project, all := SelectsAll(p); all && p.Namespace != "" {
		return "every pod of " + cmp.Or(project, p.Namespace)
	}
	var names []string
	for _, x := range subjects {
		if x.IsService() {
			names = append(names, x.Name)
		}
	}
	return cmp.Or(count.List(ordered.Union(names), 3), podsText(&p.Spec.PodSelector))
}

func peerText(p *policy.Peer) string {
	switch {
	case p == nil:
		return "every address and every pod"
	case p.Network == policy.NetworkWorld:
		return "every outside address"
	case p.Network == policy.NetworkCluster:
		return "every pod"
	case p.IPBlock != nil:
		return p.IPBlock.CIDR
	case p.Service != nil:
		return "the Service " + p.Service.Name
	case p.AddressGroup != "":
		return "the group " + p.AddressGroup
	case p.Kind() == policy.PeerAPIServer:
		return identity.APIServerName
	case p.Kind() != policy.PeerPods:
		return cmp.Or(p.Network, p.DNSName, "nodes")
	case p.NamespaceSelector == nil && isEmpty(p.PodSelector):
		return "every pod of its namespace"
	case p.NamespaceSelector == nil, isEmpty(p.NamespaceSelector) && isEmpty(p.PodSelector):
		return podsText(p.PodSelector)
	case isEmpty(p.NamespaceSelector):
		return podsText(p.PodSelector) + " of any namespace"
	}
	return podsText(p.PodSelector) + " of the namespaces with " + metav1.FormatLabelSelector(p.NamespaceSelector)
}

func podsText(s *metav1.LabelSelector) string {
	if isEmpty(s) {
		return "every pod"
	}
	return "pods with " + metav1.FormatLabelSelector(s)
}

func isEmpty(s *metav1.LabelSelector) bool {
	return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0
}
