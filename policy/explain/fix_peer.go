package explain

import (
	"maps"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// admitsOthers reports whether peers match more than the other end's service or address.
func (a *explainer) admitsOthers(p *policy.Policy, peers []policy.Peer) bool {
	if len(peers) != 1 {
		return true
	}
	peer := peers[0]
	//exhaustive:enforce
	switch peer.Kind() {
	case policy.PeerNodes, policy.PeerAddressGroup:
		return true
	case policy.PeerIPBlock:
		return peer.IPBlock.CIDR != identity.Single(a.other().Addr).String()
	case policy.PeerPods:
		return a.other().Workload == nil || a.selectsMore(p, peer)
	case policy.PeerNetwork:
		return !slices.Contains([]string{policy.NetworkNode, policy.NetworkDNS, policy.NetworkMetadata}, peer.Network)
	case policy.PeerService, policy.PeerDNSName, policy.PeerAPIServer, policy.PeerNone:
	}
	return false
}

// selectsMore reports whether a peer's selectors match more than the other end's service.
func (a *explainer) selectsMore(p *policy.Policy, peer policy.Peer) bool {
	s := peer.PodSelector
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return true
	}
	among := a.view.Workloads
	if peer.NamespaceSelector == nil {
		among = a.view.In(p.Namespace)
	}
	return slices.ContainsFunc(among, func(w *identity.Workload) bool {
		if w.Service == a.other().Workload.Service || w.HostNetwork {
			return false
		}
		inNamespace := peer.NamespaceSelector == nil || selects(peer.NamespaceSelector, w.NamespaceLabels)
		return inNamespace && selects(s, p.PodLabels(w))
	})
}

// peerOf returns a peer for the other end that is valid in p. For a workload, the peer selects its
// service, and its namespace if that differs from the policy's. Any other end is selected as a
// node, as the API server or by address.
func (a *explainer) peerOf(p *policy.Policy) policy.Peer {
	o := a.other()
	if w := o.Workload; w != nil && !w.HostNetwork {
		selector := a.selectorOf(w)
		peer := policy.Peer{PodSelector: &selector}
		if w.Namespace != p.Namespace {
			peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": w.Namespace}}
		}
		return peer
	}
	if peer, ok := HostPeer(a.view, o.Addr, a.c.Port); ok && p.Native() {
		return peer
	}
	return policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: identity.Single(o.Addr).String()}}
}

// HostPeer returns the native peer for an address of the API server or of a node. It selects all nodes,
// because the node at the other end changes when pods move.
func HostPeer(v *identity.View, a netip.Addr, port uint16) (policy.Peer, bool) {
	isNode := v.NodeAt(a) != ""
	// On a node, only the API server's own port counts as the API server.
	isEndpoint := func(e identity.Endpoint) bool { return e.Addr == a && (!isNode || e.Port == port) }
	if slices.ContainsFunc(v.APIServer(), isEndpoint) {
		return policy.Peer{APIServer: true}, true
	}
	return policy.Peer{NodeSelector: &metav1.LabelSelector{}}, isNode
}

// selectorOf returns the selector of a workload's service in a native policy, or the labels of a workload without one.
func (a *explainer) selectorOf(w *identity.Workload) metav1.LabelSelector {
	if a.view.Remembered(w.Service) == nil && len(w.Labels) > 0 {
		return metav1.LabelSelector{MatchLabels: maps.Clone(w.Labels)}
	}
	return a.view.NativeSelectorOf(w.Service, nil)
}

func selects(s *metav1.LabelSelector, l identity.Labels) bool {
	x, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && x.Matches(labels.Set(l))
}
