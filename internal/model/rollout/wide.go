package rollout

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The choices for active rules that are wider than the evidence.
const (
	NarrowChoice = "narrow"
	KeepChoice   = "keep"
)

// WideQuestion offers to narrow the permissions of a service's active policies that nothing observed needs.
func WideQuestion(service string, wide []policyedit.Permission) api.Question {
	namespace, name := Split(service)
	return api.Question{
		ID:      proposal.ID("wide", identity.Service{Namespace: namespace, Name: name}, ""),
		Service: service,
		Text: fmt.Sprintf("The active policy of %s is wider than the evidence. Narrow it? It allows: %s.",
			service, strings.Join(PermissionTexts(service, wide), "; ")),
		Choices: []api.Choice{
			{Name: NarrowChoice, Effect: "replace these rules by generated ones"},
			{Name: KeepChoice, Effect: "keep them, and do not ask again"},
		},
	}
}

// BroadPeer describes a peer that stands for a whole class of workloads or addresses. It returns "" for any other.
func BroadPeer(p *policy.Peer) string {
	selectsAll := func(s *metav1.LabelSelector) bool { return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 }
	switch {
	case p == nil:
		return "every address and every pod"
	case p.Network == policy.NetworkWorld:
		return "every outside address"
	case p.Network == policy.NetworkCluster:
		return "every pod"
	case p.IPBlock != nil && strings.HasSuffix(p.IPBlock.CIDR, "/0"):
		return p.IPBlock.CIDR
	case p.Kind() != policy.PeerPods || !selectsAll(p.PodSelector):
		return ""
	case p.NamespaceSelector == nil:
		return "every pod of its namespace"
	case selectsAll(p.NamespaceSelector):
		return "every pod"
	}
	return "every pod of the namespaces with " + metav1.FormatLabelSelector(p.NamespaceSelector)
}

// PermissionTexts describes permissions of a service, as in "every pod → shop/db TCP/5432".
func PermissionTexts(service string, list []policyedit.Permission) (out []string) {
	for _, x := range list {
		rule := api.ProposedRule{Service: service, Direction: x.Direction.String(), Peer: peerText(x.Peer)}
		if x.Port != nil {
			rule.Ports = []string{PortText(x.Port)}
		}
		out = append(out, proposal.Line(rule))
	}
	return out
}

// peerText describes the peers that a revision can remove: broad ones, and clients that are not workloads.
func peerText(p *policy.Peer) string {
	switch text := BroadPeer(p); {
	case text != "":
		return text
	case p.IPBlock != nil:
		return p.IPBlock.CIDR
	case p.Network != "":
		return p.Network
	}
	return "nodes"
}
