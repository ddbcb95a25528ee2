package migrate

import (
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// group is a converted CiliumCIDRGroup, NetworkSet or GlobalNetworkSet.
type group struct {
	*object
	members []netip.Prefix
}

func (c *Converter) convertGroup(o *object) {
	field := "externalCIDRs"
	if isCalico(o.group) {
		field = "nets"
	}
	o.root.only("apiVersion", "kind", "metadata", "spec", "status")
	g := &group{o, prefixes(o.root.get("spec").only(field).get(field).items()...)}
	p := policy.Policy{Kind: policy.KindAddressGroup}
	for _, member := range g.members {
		p.Spec.CIDRs = append(p.Spec.CIDRs, member.String())
	}
	o.Policies = []policy.Policy{p}
	c.finish(o)
	c.groups = append(c.groups, g)
}

// groupPeers returns peers for the members of a group that are in within and not in except.
func (r ruleContext) groupPeers(v value, g *group, within, except []netip.Prefix) []policy.Peer {
	external := !isCalico(g.group)
	switch {
	case len(g.Policies) == 0:
		return r.unknownPeer(v, g.Key().String()+" was not converted")
	case len(except) == 0 && slices.Equal(within, identity.Everything):
		return []policy.Peer{{AddressGroup: g.Policies[0].Name, External: external}}
	}
	v.report(Exact, "the rule uses only a part of %s, so its current members were copied", g.Key())
	return blockPeers(intersect(g.members, within), except, external)
}

// intersect returns the addresses that are in both lists. Of two prefixes that overlap, one contains the other.
func intersect(a, b []netip.Prefix) []netip.Prefix {
	var out []netip.Prefix
	for _, x := range a {
		for _, y := range b {
			if !x.Overlaps(y) {
				continue
			}
			if x.Bits() > y.Bits() {
				out = append(out, x)
			} else {
				out = append(out, y)
			}
		}
	}
	return out
}

// blockPeers returns an ipBlock for each CIDR that the exceptions do not cover.
func blockPeers(cidrs, except []netip.Prefix, external bool) []policy.Peer {
	var out []policy.Peer
	for _, cidr := range cidrs {
		if len(identity.Subtract(cidr, except)) == 0 {
			continue
		}
		block := &networkingv1.IPBlock{CIDR: cidr.String()}
		for _, e := range except {
			if cidr.Overlaps(e) {
				block.Except = append(block.Except, e.String())
			}
		}
		out = append(out, policy.Peer{IPBlock: block, External: external})
	}
	return out
}

// notPods returns peers for all nodes, and for all external addresses that are not in except.
func notPods(except []netip.Prefix) []policy.Peer {
	return append(blockPeers(identity.Everything, except, true), policy.Peer{NodeSelector: &metav1.LabelSelector{}})
}
