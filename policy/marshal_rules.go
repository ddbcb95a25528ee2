package policy

import (
	"time"

	"go.yaml.in/yaml/v3"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// putRules adds a list of rules. It omits an empty list, which has the same meaning.
func (m mappingNode) putRules(kind, key, peers string, rules []Rule) {
	if len(rules) == 0 {
		return
	}
	out := sequence()
	for _, r := range rules {
		n := mapping()
		n.putWord("name", r.Name)
		if r.Action == ActionDeny {
			n.put("action", str("Deny"))
		}
		if !r.Expires.IsZero() {
			n.put("expires", str(r.Expires.UTC().Format(time.RFC3339)))
		}
		n.putWord("severity", r.Severity)
		n.putWord("reason", r.Reason)
		if len(r.Peers) > 0 {
			n.put(peers, sequenceOf(r.Peers, func(p Peer) *yaml.Node { return peerNode(kind, p) }))
		}
		if len(r.Ports) > 0 {
			n.put("ports", sequenceOf(r.Ports, portNode))
		}
		if len(n.Content) == 0 {
			n.Style = yaml.FlowStyle // {} matches all peers and ports
		}
		n.HeadComment = commentOf(r.Comment)
		out.Content = append(out.Content, n.Node)
	}
	m.put(key, out)
}

func peerNode(kind string, p Peer) *yaml.Node {
	n := mapping()
	if kind == KindGlobalPolicy && p.PodSelector != nil && p.NamespaceSelector == nil {
		n.put("sameNamespace", boolean(true))
	}
	if p.PodSelector != nil {
		n.put("podSelector", selectorNode(p.PodSelector))
	}
	if p.NamespaceSelector != nil {
		n.put("namespaceSelector", selectorNode(p.NamespaceSelector))
	}
	if p.IPBlock != nil {
		n.put("ipBlock", blockNode(p.IPBlock))
	}
	n.putWord("network", p.Network)
	if p.Service != nil {
		service := mapping()
		service.put("name", str(p.Service.Name))
		service.putWord("namespace", p.Service.Namespace)
		n.put("service", service.Node)
	}
	n.putWord("dnsName", p.DNSName)
	n.putWord("addressGroup", p.AddressGroup)
	if p.NodeSelector != nil {
		n.put(p.nodesField(), selectorNode(p.NodeSelector))
	}
	if p.APIServer {
		n.put("apiServer", boolean(true))
	}
	if p.External {
		n.put("external", boolean(true))
	}
	return n.Node
}

func blockNode(b *networkingv1.IPBlock) *yaml.Node {
	n := mapping()
	n.put("cidr", str(b.CIDR))
	if len(b.Except) > 0 {
		n.put("except", sequenceOf(b.Except, str))
	}
	return n.Node
}

func portNode(p Port) *yaml.Node {
	n := mapping()
	if protocol := p.protocol(); hasName(protocol) {
		n.put("protocol", str(protocol.Name()))
	} else {
		n.put("protocol", integer(int32(protocol)))
	}
	if p.Port != nil {
		if p.Port.Type == intstr.String {
			n.put("port", str(p.Port.StrVal))
		} else {
			n.put("port", integer(p.Port.IntVal))
		}
	}
	if p.EndPort != nil {
		n.put("endPort", integer(*p.EndPort))
	}
	return n.Node
}

func selectorNode(s *metav1.LabelSelector) *yaml.Node {
	n := mapping()
	n.putMap("matchLabels", s.MatchLabels)
	if len(s.MatchExpressions) > 0 {
		list := sequence()
		for _, e := range s.MatchExpressions {
			x := mapping()
			x.put("key", str(e.Key))
			x.put("operator", str(string(e.Operator)))
			if len(e.Values) > 0 {
				values := sequenceOf(e.Values, str)
				values.Style = yaml.FlowStyle
				x.put("values", values)
			}
			list.Content = append(list.Content, x.Node)
		}
		n.put("matchExpressions", list)
	}
	if len(n.Content) == 0 {
		n.Style = yaml.FlowStyle
	}
	return n.Node
}
