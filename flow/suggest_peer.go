package flow

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// peersOf returns the policy peers for a need of svc, and a remark.
//
// If peers are returned, a remark describes how they exceed the observed traffic. If none are
// returned, a remark explains why the need cannot be expressed, and no remark means that the rule
// applies to all peers.
func (s *suggester) peersOf(svc identity.Service, n need, dir policy.Direction) ([]policy.Peer, string) {
	if n.explicit != nil {
		return []policy.Peer{*n.explicit}, ""
	}
	switch n.peer.Kind {
	case identity.Pod:
		if n.peer != everyPod {
			return s.servicePeer(svc, n)
		}
		remark := "Most services call it, so every pod may."
		if dir == policy.Egress {
			remark = "It calls most services, so it may call every pod."
		}
		return []policy.Peer{{NamespaceSelector: &metav1.LabelSelector{}}}, remark
	case identity.Node:
		return s.networkPeer(policy.NetworkNode, s.view.NodeAddrs)
	case identity.Resolver:
		return s.networkPeer(policy.NetworkDNS, s.resolversOf(svc))
	case identity.Network:
		prefixes := s.view.Networks[n.peer.Name]
		switch {
		case n.peer == anyNode || n.peer == controlPlane || n.peer == apiServer && len(prefixes) == 0:
			return s.nodePeer(n.peer, dir)
		case len(prefixes) == 0:
			return nil, fmt.Sprintf("network %s is no longer configured", n.peer.Name)
		case s.Format == Native:
			return []policy.Peer{{Network: n.peer.Name}}, ""
		}
		return blocks(prefixes), ""
	case identity.VIP:
		return blocks(hostPrefixes(n.vips)), "The Service " + n.peer.Name + ", behind which no workload is known."
	}
	switch {
	case n.peer.Name != "":
		return s.hostPeer(n)
	case n.peer.Addr.IsValid() && n.fragile && dir == policy.Ingress:
		s.movable = append(s.movable, fmt.Sprintf("%s → %s", n.peer, svc))
		return blocks(hostPrefixes([]netip.Addr{n.peer.Addr})), "Fragile: this rule breaks if a client gets another address, as load balancers do; consider its subnet."
	case n.peer.Addr.IsValid() && n.fragile:
		s.fragile = append(s.fragile, fmt.Sprintf("%s → %s", svc, n.peer))
		return blocks(hostPrefixes([]netip.Addr{n.peer.Addr})), "Fragile: no DNS lookup was seen, so this rule breaks if the host moves."
	case n.peer.Addr.IsValid():
		return blocks(hostPrefixes([]netip.Addr{n.peer.Addr})), ""
	case dir == policy.Ingress:
		return nil, ""
	}
	return s.internet(), fmt.Sprintf("More than %d hosts without a name, so the whole internet.", maxListedAddresses)
}

// servicePeer returns the policy peer that selects another service's workloads, and a remark as
// peersOf does.
func (s *suggester) servicePeer(svc identity.Service, n need) ([]policy.Peer, string) {
	peer := n.peer.Service
	if !s.isKnown(peer) {
		return nil, fmt.Sprintf("nothing is known of the workloads of %s", peer)
	}
	selector, exact := s.selectorOf(peer)
	if len(n.selector) > 0 {
		selector, exact = metav1.LabelSelector{MatchLabels: n.selector}, true
	}
	p := policy.Peer{PodSelector: &selector}
	if peer.Namespace != svc.Namespace {
		p.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": peer.Namespace}}
	}
	if exact {
		return []policy.Peer{p}, ""
	}
	return []policy.Peer{p}, fmt.Sprintf("Broader than observed: no labels distinguish %s from other workloads of namespace %s.", peer.Name, peer.Namespace)
}

// networkPeer returns a named network in the native format, and the network's current addresses in
// a NetworkPolicy.
func (s *suggester) networkPeer(network string, addrs []netip.Addr) ([]policy.Peer, string) {
	if s.Format == Native {
		return []policy.Peer{{Network: network}}, ""
	}
	return currentAddresses(network, addrs)
}

func currentAddresses(network string, addrs []netip.Addr) ([]policy.Peer, string) {
	if len(addrs) == 0 {
		return nil, fmt.Sprintf("no address of %s is known now", network)
	}
	return blocks(hostPrefixes(addrs)), fmt.Sprintf("The addresses of %s, as they are now.", network)
}

// hostPrefixes converts addresses to sorted, distinct single-address prefixes.
func hostPrefixes(addrs []netip.Addr) []netip.Prefix {
	out := make([]netip.Prefix, len(addrs))
	for i, a := range addrs {
		out[i] = identity.Single(a)
	}
	slices.SortFunc(out, identity.ComparePrefixes)
	return slices.Compact(out)
}

func blocks(prefixes []netip.Prefix) []policy.Peer {
	var out []policy.Peer
	for _, p := range prefixes {
		out = append(out, policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: p.String()}})
	}
	return out
}

var notInName = regexp.MustCompile(`[^a-z0-9.-]+`)

// objectName converts a service name to a valid object name. A changed name gets a hash of the original, to keep it
// unique.
func objectName(name string) string {
	if len(validation.IsDNS1123Subdomain(name)) == 0 {
		return name
	}
	h := fnv.New32a()
	h.Write([]byte(name))
	short := strings.Trim(notInName.ReplaceAllString(strings.ToLower(name), "-"), "-.")
	short = strings.Trim(short[:min(len(short), 200)], "-.")
	if short == "" || len(validation.IsDNS1123Subdomain(short)) > 0 {
		short = "service"
	}
	return fmt.Sprintf("%s-%08x", short, h.Sum32())
}
