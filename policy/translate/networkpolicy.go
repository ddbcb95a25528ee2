package translate

import (
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// networkPolicy converts a native policy to a NetworkPolicy. It omits what cannot be expressed, but never leaves an
// empty list of peers or ports, which would match everything.
func (c *conversion) networkPolicy() {
	p := c.source
	types := explicitTypes(p)
	if len(types) == 0 {
		c.lose("spec", "a NetworkPolicy cannot deny without isolating",
			"nothing was written; remove the denied traffic from the policies that allow it")
		return
	}
	out := c.renamed(policy.KindNetworkPolicy, p.Namespace)
	out.Spec.PolicyTypes = types
	c.removeNativeSettings(&out)
	out.Spec.Ingress = c.allowing(policy.Ingress)
	out.Spec.Egress = c.allowing(policy.Egress)
	c.out = append(c.out, c.withComments(out))
}

// removeNativeSettings removes the policy-level settings that NetworkPolicy does not support.
func (c *conversion) removeNativeSettings(out *policy.Policy) {
	s := &out.Spec
	if s.Priority != 0 && s.Priority != networkPolicyPriority {
		c.lose("spec.priority", "NetworkPolicies have no order", "left out; priority matters only with deny rules")
	}
	if s.Severity != "" {
		c.lose("spec.severity", "a NetworkPolicy has no alert settings", "left out")
	}
	if s.Reason != "" {
		out.Comment = append(out.Comment, s.Reason)
	}
	c.loseAnnotatedSettings()
	s.Priority = 0
	s.Severity = ""
	s.Reason = ""
}

// loseAnnotatedSettings records the settings that become annotations, which other engines ignore.
func (c *conversion) loseAnnotatedSettings() {
	if c.source.Shadow {
		c.lose("spec.mode", "only Bulkhead reads annotation "+policy.ModeAnnotation+"; every other engine would enforce the policy",
			"written as that annotation")
	}
	if c.source.Spec.OnDeny != policy.OnDenyDefault {
		c.lose("spec.onDeny", "only Bulkhead reads annotation "+policy.OnDenyAnnotation+"; other engines drop denied packets",
			"written as that annotation")
	}
}

// networkPolicyPriority is the priority of every NetworkPolicy, and the default for the native kind.
const networkPolicyPriority = 1000

// allowing converts the rules of a direction to NetworkPolicy rules, which only allow.
func (c *conversion) allowing(d policy.Direction) []policy.Rule {
	var out []policy.Rule
	for i, r := range c.source.Rules(d) {
		path := fmt.Sprintf("spec.%s[%d]", d, i)
		switch {
		case r.Action == policy.ActionDeny:
			c.lose(path+".action", "NetworkPolicies only allow",
				"the deny rule is left out; traffic that other rules allow stays allowed")
			continue
		case !r.Expires.IsZero():
			c.lose(path+".expires", "a NetworkPolicy rule cannot expire",
				"the rule is left out; add it without expires and remove it on "+r.Expires.UTC().Format("2006-01-02"))
			continue
		}
		peers, peersUsable := c.peers(path, d, r.Peers, c.plainPeer)
		ports, portsUsable := c.ports(path, r.Ports)
		if !peersUsable || !portsUsable {
			continue
		}
		if r.Severity != "" {
			c.lose(path+".severity", "a NetworkPolicy has no alert settings", "left out")
		}
		comment := slices.Clone(c.comments.rules[path])
		if r.Name != "" {
			comment = append(comment, r.Name)
		}
		if r.Reason != "" {
			comment = append(comment, r.Reason)
		}
		out = append(out, policy.Rule{Peers: peers, Ports: ports, Comment: comment})
	}
	return out
}

// peerConverter converts the peer at a field path to any number of peers of the target kind.
type peerConverter func(path string, d policy.Direction, x policy.Peer) []policy.Peer

// peers converts each peer. ok is false if there were peers and none is left.
func (c *conversion) peers(path string, d policy.Direction, in []policy.Peer, convert peerConverter) (out []policy.Peer, ok bool) {
	for i, x := range in {
		out = append(out, convert(peerPath(path, d, i), d, x)...)
	}
	return out, len(in) == 0 || len(out) > 0
}

// plainPeer converts a native peer to NetworkPolicy peers, and records a loss if there is no exact equivalent.
func (c *conversion) plainPeer(path string, d policy.Direction, x policy.Peer) []policy.Peer {
	//exhaustive:enforce
	switch x.Kind() {
	case policy.PeerPods, policy.PeerIPBlock:
		if !x.External {
			return []policy.Peer{x}
		}
	case policy.PeerNetwork:
		return c.plainNetwork(path+".network", d, x.Network)
	case policy.PeerService:
		c.lose(path+".service", "a NetworkPolicy selects by labels, not by Service",
			"the peer is left out; a podSelector with the Service's own selector is equivalent")
		return nil
	case policy.PeerDNSName:
		c.lose(path+".dnsName", "a NetworkPolicy does not support DNS names",
			"the peer is left out; an ipBlock of the addresses that "+x.DNSName+" currently resolves to is the closest equivalent")
		return nil
	case policy.PeerNodes, policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone:
	}
	c.lose(path, "a NetworkPolicy cannot select "+x.String(), "the peer is left out; use an ipBlock")
	return nil
}

func (c *conversion) plainNetwork(path string, d policy.Direction, name string) []policy.Peer {
	switch name {
	case policy.NetworkMetadata:
		return blocks("169.254.169.254/32", "fd00:ec2::254/128")
	case policy.NetworkCluster:
		return everyPod()
	case policy.NetworkNode:
		if d == policy.Ingress {
			c.lose(path, "a NetworkPolicy cannot select the node",
				"the peer is left out; the node can always connect to its own pods")
		} else {
			c.lose(path, "a NetworkPolicy cannot select the node",
				"the peer is left out; an ipBlock of the nodes' addresses is the closest equivalent")
		}
	case policy.NetworkDNS:
		c.lose(path, "a NetworkPolicy cannot select the workload's resolvers",
			"written as the pods with k8s-app=kube-dns of kube-system")
		return []policy.Peer{{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{nameLabel: "kube-system"}},
			PodSelector:       &metav1.LabelSelector{MatchLabels: map[string]string{"k8s-app": "kube-dns"}},
		}}
	case policy.NetworkWorld:
		c.lose(path, "a NetworkPolicy has no peer for everything outside the cluster",
			"the peer is left out; ipBlock 0.0.0.0/0 with the cluster's own ranges as except is the closest equivalent")
	default:
		c.lose(path, fmt.Sprintf("network %q is defined only in the daemon's configuration", name),
			"the peer is left out; write ipBlocks of its ranges")
	}
	return nil
}

func blocks(cidrs ...string) []policy.Peer {
	var out []policy.Peer
	for _, x := range cidrs {
		out = append(out, policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: x}})
	}
	return out
}

// ports keeps the ports of TCP, UDP and SCTP. ok is false if there were ports and none is left.
func (c *conversion) ports(path string, in []policy.Port) (out []policy.Port, ok bool) {
	for i, x := range in {
		if x.Protocol != 0 && !x.Protocol.HasPorts() {
			c.lose(fmt.Sprintf("%s.ports[%d].protocol", path, i),
				fmt.Sprintf("the target kind does not support protocol %s", x.Protocol.Name()),
				"the port is left out; ICMP errors related to a connection still pass")
			continue
		}
		out = append(out, x)
	}
	return out, len(in) == 0 || len(out) > 0
}

func named(p policy.Port) bool { return p.Port != nil && p.Port.Type == intstr.String }
