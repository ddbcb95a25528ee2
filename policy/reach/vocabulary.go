package reach

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// vocabulary holds the attributes by which the policy sets distinguish peers: label keys, port
// names, Services and blocks.
type vocabulary struct {
	view          *identity.View
	before        *identity.View // the view for the first set, in which workloads may have different labels
	podKeys       map[string]bool
	namespaceKeys map[string]bool
	ports         map[string]bool
	services      map[policy.ServiceRef]bool
	blocks        map[netip.Prefix]bool
	world         bool     // blocks includes the ranges of the network "world"
	bits          [2][]int // the prefix lengths of blocks, by family, longest first
}

func newVocabulary(view *identity.View, sets ...*policy.Set) *vocabulary {
	v := &vocabulary{
		view:          view,
		before:        view,
		podKeys:       map[string]bool{},
		namespaceKeys: map[string]bool{},
		ports:         map[string]bool{},
		services:      map[policy.ServiceRef]bool{},
		blocks:        map[netip.Prefix]bool{},
	}
	for _, set := range sets {
		for _, p := range set.Policies() {
			v.cidrs(p.Spec.CIDRs)
			v.selector(&p.Spec.PodSelector, v.podKeys)
			v.selector(p.Spec.NamespaceSelector, v.namespaceKeys)
			for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
				v.rule(p, r)
			}
		}
	}
	for _, p := range identity.Everything {
		v.blocks[p] = true
	}
	for p := range v.blocks {
		f := family(p.Addr())
		v.bits[f] = append(v.bits[f], p.Bits())
	}
	for f := range v.bits {
		v.bits[f] = ordered.Union(v.bits[f])
		slices.Reverse(v.bits[f])
	}
	return v
}

func (v *vocabulary) rule(p *policy.Policy, r policy.Rule) {
	for _, port := range r.Ports {
		if port.Port != nil && port.Port.Type == intstr.String {
			v.ports[port.Port.StrVal] = true
		}
	}
	for _, peer := range r.Peers {
		v.selector(peer.PodSelector, v.podKeys)
		v.selector(peer.NamespaceSelector, v.namespaceKeys)
		if peer.NamespaceSelector != nil || peer.External {
			v.add(v.view.Cluster()) // a selector for all pods also matches the pod CIDRs
			v.add(v.view.PodRanges())
		}
		if b := peer.IPBlock; b != nil {
			v.cidrs(append([]string{b.CIDR}, b.Except...))
		}
		if s := peer.Service; s != nil {
			ref := *s
			ref.Namespace = cmp.Or(ref.Namespace, p.Namespace)
			v.services[ref] = true
			for _, e := range v.view.Endpoints(ref.Namespace, ref.Name) {
				v.blocks[identity.Single(e.Addr)] = true
			}
		}
		v.network(peer.Network)
	}
}

func (v *vocabulary) network(name string) {
	switch name {
	case "": // the peer is not a network
	case policy.NetworkNode, policy.NetworkDNS: // these have classes of their own; see others
	case policy.NetworkWorld:
		v.world = true
		v.add(v.view.World())
	case policy.NetworkCluster:
		v.add(v.view.Cluster())
		v.add(v.view.PodRanges())
	default:
		v.add(v.view.Networks[name])
	}
}

func (v *vocabulary) cidrs(cidrs []string) {
	for _, text := range cidrs {
		if block, err := netip.ParsePrefix(text); err == nil { // validated by the set
			v.blocks[block.Masked()] = true
		}
	}
}

func (v *vocabulary) add(blocks []netip.Prefix) {
	for _, p := range blocks {
		v.blocks[p] = true
	}
}

func (v *vocabulary) selector(s *metav1.LabelSelector, keys map[string]bool) {
	if s == nil {
		return
	}
	for k := range s.MatchLabels {
		keys[k] = true
	}
	for _, e := range s.MatchExpressions {
		keys[e.Key] = true
	}
}

// innermost returns the smallest block that contains an address. Blocks are nested or disjoint, so the smallest one
// determines which other blocks contain the address.
func (v *vocabulary) innermost(a netip.Addr) netip.Prefix {
	for _, b := range v.bits[family(a)] {
		if p, err := a.Prefix(b); err == nil && v.blocks[p] {
			return p
		}
	}
	return netip.Prefix{}
}

// sortedBlocks returns the blocks, sorted so that each precedes those that it contains.
func (v *vocabulary) sortedBlocks() []netip.Prefix {
	return slices.SortedFunc(maps.Keys(v.blocks), identity.ComparePrefixes)
}
