package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxItems is the limit that ClusterNetworkPolicy (v1alpha2) sets on the rules per direction, and on the peers and
// protocols per rule.
const maxItems = 25

// cluster converts a namespaced policy to a ClusterNetworkPolicy. A policy that only denies goes into the Admin tier.
// An isolating policy goes into the Baseline tier, with a final rule that denies the rest. Both change the order of
// evaluation, which is reported as a loss.
func (c *conversion) cluster() {
	p := c.source
	out := c.renamed(policy.KindClusterNetworkPolicy, "")
	out.Name = p.Namespace + "." + p.Name
	c.loseAnnotatedSettings()
	if p.Spec.Severity != "" {
		c.lose("spec.severity", "a ClusterNetworkPolicy has no alert settings", "left out")
	}
	if p.Spec.Reason != "" {
		out.Comment = append(out.Comment, p.Spec.Reason)
	}
	out.Spec = policy.Spec{
		PodSelector:       p.Spec.PodSelector,
		NamespaceSelector: byName(p.Namespace),
		Tier:              policy.BaselineTier,
		Priority:          cmp.Or(p.Spec.Priority, networkPolicyPriority),
		OnDeny:            p.Spec.OnDeny,
	}
	isolating := len(explicitTypes(p)) > 0
	if isolating {
		c.lose("spec", "namespace policies are additive and take precedence over the Baseline tier; "+
			"this policy applies only if none of them isolates the pod", "written in the Baseline tier, with a final deny-all rule")
	} else {
		out.Spec.Tier = policy.AdminTier
		c.lose("spec", "a denial of the Admin tier overrules every policy of the namespace",
			fmt.Sprintf("written in the Admin tier with priority %d", out.Spec.Priority))
	}
	out.Spec.Ingress = c.ordered(policy.Ingress)
	out.Spec.Egress = c.ordered(policy.Egress)
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if n := len(out.Rules(d)); n > maxItems {
			c.lose("spec."+d.String(), fmt.Sprintf("%d rules, and a ClusterNetworkPolicy has at most %d", n, maxItems),
				"nothing was written; split the policy")
			return
		}
	}
	if len(out.Spec.Ingress)+len(out.Spec.Egress) > 0 {
		c.out = append(c.out, c.withComments(out))
	}
}

func byName(namespace string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{nameLabel: namespace}}
}

// ordered lists a direction's rules in order of evaluation: Deny, Allow, and a final denial if the direction is
// isolated. An isolating policy's rules for a direction that it does not isolate have no effect, and are left out.
func (c *conversion) ordered(d policy.Direction) []policy.Rule {
	isolating := len(explicitTypes(c.source)) > 0
	if isolating && !c.source.Isolates(d) {
		return nil
	}
	var denied, allowed []policy.Rule
	for i, r := range c.source.Rules(d) {
		path := fmt.Sprintf("spec.%s[%d]", d, i)
		expires := !r.Expires.IsZero()
		if expires && r.Action == policy.ActionAllow {
			c.lose(path+".expires", "a ClusterNetworkPolicy rule cannot expire",
				"the rule is left out; add it without expires and remove it on "+r.Expires.UTC().Format("2006-01-02"))
			continue
		}
		if expires {
			c.lose(path+".expires", "a ClusterNetworkPolicy rule cannot expire", "the deny rule is written without an expiry")
		}
		if r.Severity != "" {
			c.lose(path+".severity", "a ClusterNetworkPolicy has no alert settings", "left out")
		}
		rule, ok := c.clusterRule(path, d, r)
		switch {
		case !ok: // none of its peers, or none of its ports, could be converted
		case r.Action == policy.ActionDeny:
			denied = append(denied, split(rule)...)
		default:
			allowed = append(allowed, split(rule)...)
		}
	}
	out := slices.Concat(denied, allowed)
	if c.source.Isolates(d) {
		out = append(out, c.denyRest(d))
	}
	return out
}

// denyRest returns the final rule, which denies all traffic that no earlier rule matched.
func (c *conversion) denyRest(d policy.Direction) policy.Rule {
	rule := policy.Rule{Name: "deny-the-rest", Action: policy.ActionDeny, Peers: everyPod()}
	if d == policy.Ingress {
		c.lose("spec.ingress", "a ClusterNetworkPolicy denies ingress from pods only, not from outside of the cluster",
			"the final deny rule covers all namespaces")
		return rule
	}
	rule.Peers = append(rule.Peers, blocks("0.0.0.0/0", "::/0")...)
	return rule
}

func everyPod() []policy.Peer {
	return []policy.Peer{{NamespaceSelector: &metav1.LabelSelector{}}}
}

func (c *conversion) clusterRule(path string, d policy.Direction, r policy.Rule) (out policy.Rule, ok bool) {
	out = policy.Rule{Name: r.Name, Action: r.Action, Comment: slices.Clone(c.comments.rules[path])}
	if r.Reason != "" {
		out.Comment = append(out.Comment, r.Reason)
	}
	var peersLeft, portsLeft bool
	out.Peers, peersLeft = c.peers(path, d, r.Peers, c.clusterPeer)
	out.Ports, portsLeft = c.ports(path, r.Ports)
	if len(r.Peers) == 0 {
		out.Peers = everyPod()
		if d == policy.Ingress {
			c.lose(path, "ClusterNetworkPolicy ingress can match only pods, not all sources",
				"written as every pod of every namespace")
		} else {
			out.Peers = append(out.Peers, blocks("0.0.0.0/0", "::/0")...)
		}
	}
	out.Ports = c.everyProtocol(path, out.Ports)
	return out, peersLeft && portsLeft
}

// everyProtocol repeats a named port for each protocol, because ClusterNetworkPolicy names ports without one.
func (c *conversion) everyProtocol(path string, in []policy.Port) []policy.Port {
	var out []policy.Port
	for i, x := range in {
		if !named(x) {
			out = append(out, x)
			continue
		}
		c.lose(fmt.Sprintf("%s.ports[%d]", path, i), "a ClusterNetworkPolicy's named port matches any protocol",
			"written without the protocol")
		for _, protocol := range []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP} {
			out = append(out, policy.PortName(protocol, x.Port.StrVal))
		}
	}
	return out
}

// split splits a rule that has more peers or ports than the API allows into equivalent rules.
func split(r policy.Rule) []policy.Rule {
	// Each peer counts as one item, although one item could hold several blocks.
	var out []policy.Rule
	const portsPerRule = maxItems / 3 * 3 // a multiple of the three entries that a named port has
	ports := slices.Collect(slices.Chunk(r.Ports, portsPerRule))
	if len(ports) == 0 {
		ports = [][]policy.Port{nil}
	}
	for peers := range slices.Chunk(r.Peers, maxItems) {
		for _, p := range ports {
			part := r
			part.Peers = peers
			part.Ports = p
			if len(out) > 0 {
				part.Comment = nil
			}
			out = append(out, part)
		}
	}
	return out
}

// clusterPeer converts a peer of a namespaced policy to cluster-wide peers.
func (c *conversion) clusterPeer(path string, d policy.Direction, x policy.Peer) []policy.Peer {
	//exhaustive:enforce
	switch x.Kind() {
	case policy.PeerPods:
		if x.NamespaceSelector == nil {
			x.NamespaceSelector = byName(c.source.Namespace)
		}
		return []policy.Peer{x}
	case policy.PeerIPBlock:
		if x.External {
			break // reported as a loss below
		}
		if d == policy.Egress {
			return remainingBlocks(x)
		}
		c.lose(path+".ipBlock", "ClusterNetworkPolicy ingress can match only pods, not addresses", "the peer is left out")
		return nil
	case policy.PeerNetwork:
		return c.clusterNetwork(path+".network", d, x.Network)
	case policy.PeerService:
		c.lose(path+".service", "a ClusterNetworkPolicy selects by labels, not by Service",
			"the peer is left out; select the pods with the Service's selector instead")
		return nil
	case policy.PeerDNSName:
		if !strings.ContainsAny(strings.TrimPrefix(x.DNSName, "*."), "*?") {
			return []policy.Peer{x}
		}
	case policy.PeerNodes:
		if d == policy.Egress && !x.Remote {
			return []policy.Peer{x}
		}
	case policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone:
	}
	c.lose(path, fmt.Sprintf("a ClusterNetworkPolicy's %s cannot select %s", d, x), "the peer is left out")
	return nil
}

// clusterNetwork converts a named network to cluster-wide peers.
func (c *conversion) clusterNetwork(path string, d policy.Direction, name string) []policy.Peer {
	switch {
	case name == policy.NetworkCluster:
		return everyPod()
	case name == policy.NetworkMetadata && d == policy.Egress:
		return blocks("169.254.169.254/32", "fd00:ec2::254/128")
	}
	c.lose(path, fmt.Sprintf("a ClusterNetworkPolicy does not support network %q", name), "the peer is left out")
	return nil
}

// remainingBlocks converts a block with exceptions to the blocks that remain without them.
func remainingBlocks(x policy.Peer) []policy.Peer {
	block, err := netip.ParsePrefix(x.IPBlock.CIDR)
	if err != nil {
		return nil
	}
	var except []netip.Prefix
	for _, text := range x.IPBlock.Except {
		if e, err := netip.ParsePrefix(text); err == nil {
			except = append(except, e.Masked())
		}
	}
	var out []policy.Peer
	for _, p := range identity.Subtract(block.Masked(), identity.Union(except)) {
		out = append(out, blocks(p.String())...)
	}
	return out
}
