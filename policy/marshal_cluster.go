package policy

import (
	"cmp"
	"fmt"

	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// clusterRule finds the parts of a rule that ClusterNetworkPolicy cannot express.
func (c *checker) clusterRule(path string, r Rule) {
	if len(r.Peers) == 0 {
		c.add(path, "no peers: a rule of a %s names at least one", c.kind)
	}
	for i, x := range r.Peers {
		lacksNamespaces := x.PodSelector != nil && x.NamespaceSelector == nil
		hasExceptions := x.IPBlock != nil && len(x.IPBlock.Except) > 0
		if lacksNamespaces || hasExceptions {
			c.add(fmt.Sprintf("%s peer %d", path, i),
				"a podSelector without namespaceSelector, or a block with exceptions: not valid in a %s", c.kind)
		}
	}
	groups, incomplete := groupNames(r.Ports)
	if incomplete >= 0 {
		c.add(fmt.Sprintf("%s.ports[%d]", path, incomplete), "a named port with a protocol: in a %s, named ports match every protocol",
			c.kind)
	}
	if n := len(groups); n > maxClusterItems {
		c.add(path, "%d ports; want at most %d", n, maxClusterItems)
	}
	if n := len(groupPeers(r.Peers)); n > maxClusterItems {
		c.add(path, "%d peers; want at most %d", n, maxClusterItems)
	}
}

func clusterNode(p *Policy) mappingNode {
	spec := mapping()
	for name, tier := range clusterTiers {
		if tier == p.Spec.Tier {
			spec.put("tier", str(name))
		}
	}
	spec.put("priority", integer(p.Spec.Priority))
	subject := mapping()
	namespaces := selectorNode(cmp.Or(p.Spec.NamespaceSelector, &metav1.LabelSelector{}))
	if len(p.Spec.PodSelector.MatchLabels)+len(p.Spec.PodSelector.MatchExpressions) > 0 {
		pods := mapping()
		pods.put("namespaceSelector", namespaces)
		pods.put("podSelector", selectorNode(&p.Spec.PodSelector))
		subject.put("pods", pods.Node)
	} else {
		subject.put("namespaces", namespaces)
	}
	spec.put("subject", subject.Node)
	spec.putClusterRules("ingress", "from", p.Spec.Ingress)
	spec.putClusterRules("egress", "to", p.Spec.Egress)
	return spec
}

func (m mappingNode) putClusterRules(key, peers string, rules []Rule) {
	if len(rules) == 0 {
		return
	}
	out := sequence()
	for _, r := range rules {
		n := mapping()
		n.putWord("name", r.Name)
		for _, a := range clusterActions {
			if a.action == r.Action {
				n.put("action", str(a.name))
			}
		}
		n.put(peers, sequenceOf(groupPeers(r.Peers), clusterPeerNode))
		if groups, _ := groupNames(r.Ports); len(groups) > 0 {
			n.put("protocols", sequenceOf(groups, clusterProtocolNode))
		}
		n.HeadComment = commentOf(r.Comment)
		out.Content = append(out.Content, n.Node)
	}
	m.put(key, out)
}

// groupPeers groups adjacent blocks and adjacent DNS names, because each group is one list item in
// the document.
func groupPeers(in []Peer) [][]Peer {
	var out [][]Peer
	for _, x := range in {
		if n := len(out); n > 0 && len(out[n-1]) < maxClusterItems {
			kind := out[n-1][0].Kind()
			if kind == x.Kind() && (kind == PeerIPBlock || kind == PeerDNSName) {
				out[n-1] = append(out[n-1], x)
				continue
			}
		}
		out = append(out, []Peer{x})
	}
	return out
}

func clusterPeerNode(group []Peer) *yaml.Node {
	n := mapping()
	x := group[0]
	//exhaustive:enforce
	switch x.Kind() {
	case PeerIPBlock:
		n.put("networks", sequenceOf(group, func(y Peer) *yaml.Node {
			cidr, _ := parseCIDR(y.IPBlock.CIDR) // validated by check; masked because API servers reject host bits
			return str(cidr.String())
		}))
	case PeerDNSName:
		n.put("domainNames", sequenceOf(group, func(y Peer) *yaml.Node { return str(y.DNSName) }))
	case PeerNodes:
		n.put("nodes", selectorNode(x.NodeSelector))
	case PeerPods:
		if x.PodSelector == nil {
			n.put("namespaces", selectorNode(x.NamespaceSelector))
			break
		}
		pods := mapping()
		pods.put("namespaceSelector", selectorNode(x.NamespaceSelector))
		pods.put("podSelector", selectorNode(x.PodSelector))
		n.put("pods", pods.Node)
	case PeerNetwork, PeerService, PeerAPIServer, PeerAddressGroup, PeerNone: // rejected by check
	}
	return n.Node
}

// groupNames merges the per-protocol copies of a named port into one Port without a protocol. incomplete is the index of the
// first named port that is not listed for every protocol, or -1.
func groupNames(in []Port) (out []Port, incomplete int) {
	incomplete = -1
	for i := 0; i < len(in); i++ {
		x := in[i]
		if x.Port == nil || x.Port.Type != intstr.String {
			out = append(out, x)
			continue
		}
		if startsWithAllProtocols(in[i:], x.Port.StrVal) {
			i += len(kubernetesProtocols) - 1
		} else if incomplete < 0 {
			incomplete = i
		}
		out = append(out, Port{Port: x.Port})
	}
	return out, incomplete
}

// startsWithAllProtocols reports whether a list begins with a named port for each of kubernetesProtocols, in order.
func startsWithAllProtocols(list []Port, name string) bool {
	if len(list) < len(kubernetesProtocols) {
		return false
	}
	for i, protocol := range kubernetesProtocols {
		x := list[i]
		named := x.Port != nil && x.Port.Type == intstr.String
		if !named || x.Port.StrVal != name || x.Protocol != protocol {
			return false
		}
	}
	return true
}

func clusterProtocolNode(x Port) *yaml.Node {
	n := mapping()
	if x.Port != nil && x.Port.Type == intstr.String {
		n.put("destinationNamedPort", str(x.Port.StrVal))
		return n.Node
	}
	port := mapping()
	switch {
	case x.Port == nil:
		port.put("range", rangeNode(1, 65535))
	case x.EndPort != nil && *x.EndPort != x.Port.IntVal:
		port.put("range", rangeNode(x.Port.IntVal, *x.EndPort))
	default:
		port.put("number", integer(x.Port.IntVal))
	}
	inner := mapping()
	inner.put("destinationPort", port.Node)
	n.put(clusterProtocolField[x.protocol()], inner.Node)
	return n.Node
}

func rangeNode(start, end int32) *yaml.Node {
	n := mapping()
	n.put("start", integer(start))
	n.put("end", integer(end))
	n.Style = yaml.FlowStyle
	return n.Node
}
