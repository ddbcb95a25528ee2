package exposure

import (
	"cmp"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Describe returns a text such as "every pod → shop/db TCP/5432" for a part of a rule.
func Describe(words directory.Words, subject string, x reasons.Permission) string {
	rule := api.ProposedRule{Service: words.Name(subject), Direction: x.Direction.String(), Peer: peerText(words, x.Peer)}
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
func subjectText(words directory.Words, p *policy.Policy, subjects []*effect.Party) string {
	if project, all := SelectsAll(p); all && p.Namespace != "" {
		return cmp.Or(directory.Selection(&p.Spec.PodSelector), words.Every(cmp.Or(project, p.Namespace)))
	}
	var names []string
	for _, x := range subjects {
		if x.IsService() {
			names = append(names, x.DisplayName(words))
		}
	}
	return cmp.Or(count.List(ordered.Union(names), 3), podsText(words, &p.Spec.PodSelector))
}

// namespaceName is the label that every namespace has, with its name as the value.
const namespaceName = "kubernetes.io/metadata.name"

func peerText(words directory.Words, p *policy.Peer) string {
	switch {
	case p == nil:
		return "every address and " + words.Every("")
	case p.Network == policy.NetworkWorld:
		return "every outside address"
	case p.Network == policy.NetworkCluster:
		return words.Every("")
	case p.Network == policy.NetworkDNS:
		return "its DNS resolvers"
	case p.IPBlock != nil:
		return p.IPBlock.CIDR
	case p.Service != nil:
		return "the Service " + p.Service.Name
	case p.AddressGroup != "":
		return "the group " + p.AddressGroup
	case p.Kind() == policy.PeerAPIServer:
		return identity.APIServerName
	case p.Kind() != policy.PeerPods:
		return cmp.Or(words.End(p.Network), p.DNSName, words.Node()+"s")
	case p.NamespaceSelector == nil && isEmpty(p.PodSelector):
		return words.Choose("every pod of its namespace", "every container")
	case p.NamespaceSelector == nil:
		return podsText(words, p.PodSelector)
	case isEmpty(p.NamespaceSelector) && (isEmpty(p.PodSelector) || words.Containers()):
		return podsText(words, p.PodSelector)
	case isEmpty(p.NamespaceSelector):
		return podsText(words, p.PodSelector) + " of any namespace"
	}

	namespace := p.NamespaceSelector.MatchLabels[namespaceName]
	hasOneTerm := len(p.NamespaceSelector.MatchLabels)+len(p.NamespaceSelector.MatchExpressions) == 1
	if namespace != "" && hasOneTerm {
		if isEmpty(p.PodSelector) {
			return words.Every(namespace)
		}
		return podsText(words, p.PodSelector) + " in " + namespace
	}
	return podsText(words, p.PodSelector) + " of the namespaces with " + metav1.FormatLabelSelector(p.NamespaceSelector)
}

func podsText(words directory.Words, s *metav1.LabelSelector) string {
	if isEmpty(s) {
		return words.Every("")
	}
	return cmp.Or(directory.Selection(s), words.Pod()+"s with "+metav1.FormatLabelSelector(s))
}

func isEmpty(s *metav1.LabelSelector) bool {
	return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0
}
