package reasons

import (
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Key is equal for permissions that are written alike.
func (x Permission) Key() string {
	return x.Direction.String() + " " + portWord(x.Port) + " " + strings.Join(termsOf(x.Peer), " ")
}

// Covers reports whether x allows all that o does in any cluster. In doubt it returns false.
func (x Permission) Covers(o Permission) bool {
	return x.Direction == o.Direction && x.CoversPort(o.Port) && peerCovers(x.Peer, o.Peer)
}

// CoversPort is like Covers, for the port alone.
func (x Permission) CoversPort(p *policy.Port) bool {
	outer := portWord(x.Port)
	inner := portWord(p)
	return outer == all || outer == inner || strings.HasPrefix(inner, outer+"/") || inRange(inner, outer)
}

func peerCovers(outer, inner *policy.Peer) bool {
	switch {
	case outer == nil || inner == nil:
		return outer == nil
	case outer.Kind() != inner.Kind():
		return false
	case termsOf(outer).covers(termsOf(inner)):
		return true
	case outer.Kind() == policy.PeerPods:
		return slices.Equal(termsOf(outer), terms{clusterPods})
	case outer.Kind() == policy.PeerDNSName:
		return !strings.ContainsAny(inner.DNSName, "*?") && policy.MatchesName(outer.DNSName, inner.DNSName)
	}
	return false
}

// Keys returns the key of each permission.
func Keys(list []Permission) (keys []string) {
	for _, x := range list {
		keys = append(keys, x.Key())
	}
	return keys
}

// Namespaces returns the namespaces to which the peer is limited by name, or nil if it is not.
func (x Permission) Namespaces() []string {
	switch p := x.Peer; {
	case p == nil:
	case p.Service != nil && p.Service.Namespace != "":
		return []string{p.Service.Namespace}
	case p.NamespaceSelector != nil:
		if name := p.NamespaceSelector.MatchLabels[corev1.LabelMetadataName]; name != "" {
			return []string{name}
		}
		for _, e := range p.NamespaceSelector.MatchExpressions {
			if e.Key == corev1.LabelMetadataName && e.Operator == metav1.LabelSelectorOpIn {
				return e.Values
			}
		}
	}
	return nil
}

// SpansNamespaces reports whether the peer can match pods of namespaces that it does not name.
func (x Permission) SpansNamespaces() bool {
	return x.Peer != nil && x.Peer.NamespaceSelector != nil && len(x.Namespaces()) == 0
}

// Addr returns the address of a permission for a single one, or the zero value.
func (x Permission) Addr() netip.Addr {
	if x.Peer != nil && x.Peer.IPBlock != nil {
		if block, err := netip.ParsePrefix(x.Peer.IPBlock.CIDR); err == nil && block.IsSingleIP() {
			return block.Addr()
		}
	}
	return netip.Addr{}
}

// Rule returns a rule with only this permission.
func (x Permission) Rule() (r policy.Rule) {
	if x.Peer != nil {
		r.Peers = []policy.Peer{*x.Peer}
	}
	if x.Port != nil {
		r.Ports = []policy.Port{*x.Port}
	}
	return r
}

// Text describes the peer and the port for output. The list of ports is empty for all ports.
func (x Permission) Text() (peer string, ports []string) {
	if x.Port != nil {
		ports = []string{portWord(x.Port)}
	}
	switch peer = strings.Join(termsOf(x.Peer), " "); peer {
	case all:
		peer = "every address and every pod"
	case clusterPods:
		peer = "every pod"
	case ownPods:
		peer = "every pod of its namespace"
	}
	return peer, ports
}
