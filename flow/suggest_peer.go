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

// peersOf returns the policy peers for a need of svc, and a reason if they differ from the observed
// peer. If there are none, the reason's text explains why the need cannot be expressed.
func (s *suggester) peersOf(svc identity.Service, n need, dir policy.Direction) ([]policy.Peer, reason) {
	switch {
	case n.explicit != nil:
		return []policy.Peer{*n.explicit}, reason{}
	case n.peer == everyPod:
		return []policy.Peer{{NamespaceSelector: &metav1.LabelSelector{}}}, reason{}
	case n.peer.Kind == identity.World:
		return s.outsidePeer(svc, n, dir)
	case n.peer.Kind == identity.Pod:
		peers, text := s.servicePeer(svc, n)
		if text != "" {
			return peers, wider("shared-labels", text)
		}
		if len(n.selector) > 0 && n.reason == (reason{}) {
			return peers, releaseTracks
		}
		return peers, reason{}
	}
	peers, text := s.namedPeer(svc, n, dir)
	isGroup := n.peer == anyNode || n.peer == controlPlane
	if isGroup && text == "" && n.reason == (reason{}) {
		return peers, nodeGroup
	}
	return peers, remark(text)
}

// namedPeer returns the peers for a node, a resolver, a network or a Service without workloads, and a remark on them or
// on their absence.
func (s *suggester) namedPeer(svc identity.Service, n need, dir policy.Direction) ([]policy.Peer, string) {
	switch n.peer.Kind {
	case identity.Node:
		return s.networkPeer(policy.NetworkNode, s.view.NodeAddrs)
	case identity.Resolver:
		return s.networkPeer(policy.NetworkDNS, s.resolversOf(svc))
	case identity.VIP:
		return blocks(hostPrefixes(n.vips)), "The Service " + n.peer.Name + ", behind which no workload is known."
	}
	prefixes := s.view.Networks[n.peer.Name]
	unconfiguredAPIServer := n.peer == apiServer && len(prefixes) == 0
	switch {
	case n.peer == anyNode || n.peer == controlPlane || unconfiguredAPIServer:
		return s.nodePeer(n.peer, dir)
	case len(prefixes) == 0:
		return nil, fmt.Sprintf("network %s is no longer configured", n.peer.Name)
	case s.Format == Native:
		return []policy.Peer{{Network: n.peer.Name}}, ""
	}
	return blocks(prefixes), ""
}

// servicePeer returns the policy peer that selects another service's workloads, and a remark if it
// selects more than those or is missing.
func (s *suggester) servicePeer(svc identity.Service, n need) ([]policy.Peer, string) {
	peer := n.peer.Service
	if !s.isKnown(peer) {
		return nil, fmt.Sprintf("nothing is known of the workloads of %s", peer)
	}
	selector, exact := s.selectorOf(peer)
	if len(n.selector) > 0 {
		selector = metav1.LabelSelector{MatchLabels: n.selector}
		exact = true
	}
	if !exact && len(selector.MatchLabels) == 0 {
		return nil, missingLabel(peer)
	}
	p := policy.Peer{PodSelector: &selector}
	if peer.Namespace != svc.Namespace {
		p.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": peer.Namespace}}
	}
	if exact {
		return []policy.Peer{p}, ""
	}
	return []policy.Peer{p}, "Broader than observed: " + missingLabel(peer) + "."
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
