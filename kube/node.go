package kube

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// node reads the labels and the internal and external addresses of a Node. It ignores Hostname and InternalDNS entries.
func (l *loader) node(o object) error {
	var n corev1.Node
	if err := l.decodeNamed(o, &n); err != nil {
		return err
	}
	out, invalid := nodeOf(&n)
	l.noteDuplicate(o, n.Name)
	l.inv.Nodes[n.Name] = out
	return o.fieldErrors(n.Name, invalid)
}

func nodeOf(n *corev1.Node) (out identity.NodeInfo, invalid []fieldError) {
	out.Labels = identity.Labels(n.Labels)
	for i, a := range n.Status.Addresses {
		if a.Type != corev1.NodeInternalIP && a.Type != corev1.NodeExternalIP {
			continue
		}
		addr, err := parseAddr(a.Address)
		if err != nil {
			invalid = append(invalid, fieldError{fmt.Sprintf("status.addresses[%d].address", i), err})
		} else if !slices.Contains(out.Addrs, addr) {
			out.Addrs = append(out.Addrs, addr)
		}
	}
	slices.SortFunc(out.Addrs, netip.Addr.Compare)
	out.Overlay = overlayAddrs(n)
	out.Tunnel = tunnelAddrs(n)
	out.PodRanges = podRanges(n)
	return out, invalid
}

// overlayAnnotations are the Node annotations in which network plugins publish tunnel addresses.
var overlayAnnotations = []string{
	"projectcalico.org/IPv4IPIPTunnelAddr",
	"projectcalico.org/IPv4VXLANTunnelAddr", "projectcalico.org/IPv6VXLANTunnelAddr",
	"projectcalico.org/IPv4WireguardInterfaceAddr", "projectcalico.org/IPv6WireguardInterfaceAddr",
	"network.cilium.io/ipv4-cilium-host", "network.cilium.io/ipv6-cilium-host",
	"io.cilium.network.ipv4-cilium-host", "io.cilium.network.ipv6-cilium-host",
}

// IsOverlayAnnotation reports whether [Node] reads the annotation.
func IsOverlayAnnotation(key string) bool {
	switch key {
	case ovnSubnets, ovnJoinAddrs, ovnJoinAddr, flannelBackend:
		return true
	}
	return slices.Contains(overlayAnnotations, key)
}

// overlayAddrs returns the source addresses that a node uses to reach pods on other nodes.
//
// These are normally the first two addresses of each pod CIDR, which host-local IPAM reserves for the tunnel device and
// the bridge. If the network plugin publishes another address in an annotation, it has its own IPAM and may assign those two
// to pods. Only the published addresses are returned then.
func overlayAddrs(n *corev1.Node) []netip.Addr {
	if addrs := ovnAddrs(n); len(addrs) > 0 {
		return addrs
	}
	var published, reserved []netip.Addr
	for _, key := range overlayAnnotations {
		if a, err := parseAddr(n.Annotations[key]); err == nil {
			published = append(published, a)
		}
	}
	for _, p := range podRanges(n) {
		reserved = append(reserved, p.Addr(), p.Addr().Next())
	}
	if slices.ContainsFunc(published, func(a netip.Addr) bool { return !slices.Contains(reserved, a) }) {
		return published
	}
	return reserved
}

// flannelBackend is the Node annotation that names Flannel's way of forwarding.
const flannelBackend = "flannel.alpha.coreos.com/backend-type"

// tunnelAddrs returns the addresses of Calico's or Flannel's tunnel device, if the node has one.
func tunnelAddrs(n *corev1.Node) (out []netip.Addr) {
	for _, key := range overlayAnnotations {
		if a, err := parseAddr(n.Annotations[key]); err == nil && strings.HasSuffix(key, "TunnelAddr") {
			out = append(out, a)
		}
	}
	if slices.Contains([]string{"vxlan", "ipip", "wireguard"}, n.Annotations[flannelBackend]) {
		for _, p := range podRanges(n) {
			out = append(out, p.Addr())
		}
	}
	return out
}

// podRanges returns the valid pod CIDRs of a node, each once.
func podRanges(n *corev1.Node) (out []netip.Prefix) {
	cidrs := ovnRanges(n) // OVN-Kubernetes ignores the CIDRs in the spec
	if len(cidrs) == 0 {
		cidrs = append([]string{n.Spec.PodCIDR}, n.Spec.PodCIDRs...)
	}
	for _, cidr := range cidrs {
		if p, err := netip.ParsePrefix(cidr); err == nil && !p.IsSingleIP() && !slices.Contains(out, p.Masked()) {
			out = append(out, p.Masked())
		}
	}
	return out
}
