package policy

import (
	"fmt"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func (c *converter) ingressPeers(rule *Rule, rulePath string, from []clusterIngressPeer, limit int) {
	c.items(rulePath+".from", "peers", len(from), 1, limit)
	for i, x := range from {
		c.peer(rule, rulePath+".from", i, clusterEgressPeer{Namespaces: x.Namespaces, Pods: x.Pods}, "namespaces or pods")
	}
}

func (c *converter) egressPeers(rule *Rule, rulePath string, to []clusterEgressPeer, limit int) {
	c.items(rulePath+".to", "peers", len(to), 1, limit)
	for i, x := range to {
		c.peer(rule, rulePath+".to", i, x, "namespaces, pods, nodes, networks or domainNames")
	}
}

// fieldsSet returns the number of fields that the peer sets.
func (x clusterEgressPeer) fieldsSet() (n int) {
	for _, set := range []bool{x.Namespaces != nil, x.Pods != nil, x.Nodes != nil, x.Networks != nil, x.DomainNames != nil} {
		if set {
			n++
		}
	}
	return n
}

// peer converts one item of a list of peers. The API requires: "Exactly one of the fields must be set for a given peer".
func (c *converter) peer(rule *Rule, listPath string, index int, x clusterEgressPeer, want string) {
	item := fmt.Sprintf("%s[%d]", listPath, index)
	if n := x.fieldsSet(); n != 1 {
		c.add(item, "%d kinds of peer in one; want exactly one of %s", n, want)
		return
	}
	// add appends a peer to the rule, records that it comes from item, and returns its path in the converted Policy.
	add := func(p Peer) (policyPath string) {
		policyPath = fmt.Sprintf("%s[%d]", listPath, len(rule.Peers))
		rule.Peers = append(rule.Peers, p)
		c.places[policyPath] = item
		return policyPath
	}
	switch {
	case x.Namespaces != nil:
		path := add(Peer{NamespaceSelector: x.Namespaces})
		c.places[path+".namespaceSelector"] = item + ".namespaces"
	case x.Pods != nil:
		path := add(Peer{NamespaceSelector: &x.Pods.NamespaceSelector, PodSelector: &x.Pods.PodSelector})
		c.places[path+".podSelector"] = item + ".pods.podSelector"
		c.places[path+".namespaceSelector"] = item + ".pods.namespaceSelector"
	case x.Nodes != nil:
		path := add(Peer{NodeSelector: x.Nodes})
		c.places[path+".nodes"] = item + ".nodes"
	case x.Networks != nil:
		c.items(item+".networks", "networks", len(x.Networks), 1, maxClusterItems)
		for i, cidr := range x.Networks {
			path := add(Peer{IPBlock: &networkingv1.IPBlock{CIDR: cidr}})
			network := fmt.Sprintf("%s.networks[%d]", item, i)
			c.places[path+".ipBlock"] = network
			c.places[path+".ipBlock.cidr"] = network
		}
	default:
		c.items(item+".domainNames", "domain names", len(x.DomainNames), 1, maxClusterItems)
		for i, name := range x.DomainNames {
			path := add(Peer{DNSName: name})
			c.places[path+".dnsName"] = fmt.Sprintf("%s.domainNames[%d]", item, i)
		}
	}
}

// putPort adds a port to the rule, and records where the document has it, so that errors name the right field. item is the
// path of its list item, and firstField and lastField are the fields of that item that hold its first and last number.
func (c *converter) putPort(rule *Rule, rulePath, item string, x Port, firstField, lastField string) {
	path := fmt.Sprintf("%s.ports[%d]", rulePath, len(rule.Ports))
	rule.Ports = append(rule.Ports, x)
	c.places[path] = item
	c.places[path+".port"] = item + "." + firstField
	c.places[path+".endPort"] = item + "." + lastField
	c.places[path+".protocol"] = item
}

func (c *converter) protocols(rule *Rule, rulePath string, in []clusterProtocol) {
	if in != nil {
		c.items(rulePath+".protocols", "protocols", len(in), 1, maxClusterItems)
	}
	for i, x := range in {
		item := fmt.Sprintf("%s.protocols[%d]", rulePath, i)
		set := 0
		byProtocol := map[identity.Protocol]*clusterPorts{identity.TCP: x.TCP, identity.UDP: x.UDP, identity.SCTP: x.SCTP}
		for protocol, ports := range byProtocol {
			if ports != nil {
				set++
				c.numbered(rule, rulePath, item, protocol, ports)
			}
		}
		if x.DestinationNamedPort != "" {
			set++
			c.namedPorts(rule, rulePath, item, x.DestinationNamedPort, "destinationNamedPort")
		}
		if set != 1 {
			c.add(item, "%d kinds of protocol in one; want exactly one of tcp, udp, sctp or destinationNamedPort", set)
		}
	}
}

// namedPorts adds a named port once for each protocol, because the name does not specify one.
func (c *converter) namedPorts(rule *Rule, rulePath, item, name, field string) {
	for _, protocol := range kubernetesProtocols {
		c.putPort(rule, rulePath, item, PortName(protocol, name), field, field)
	}
}

// clusterProtocolField maps each protocol to its field name in the API.
var clusterProtocolField = map[identity.Protocol]string{identity.TCP: "tcp", identity.UDP: "udp", identity.SCTP: "sctp"}

// numbered converts a port number or range. The API requires: "You must specify either Port or Range" and "Start port
// must be less than End port".
func (c *converter) numbered(rule *Rule, rulePath, item string, protocol identity.Protocol, ports *clusterPorts) {
	field := clusterProtocolField[protocol]
	path := item + "." + field
	port := ports.DestinationPort
	switch {
	case port == nil:
		c.add(path, "%s: {} is empty; want a destinationPort, or for all ports range: {start: 1, end: 65535}", field)
	case (port.Number == nil) == (port.Range == nil): // neither or both
		c.add(path+".destinationPort", "want one of number or range")
	case port.Number != nil:
		n := intstr.FromInt32(*port.Number)
		numberField := field + ".destinationPort.number"
		c.putPort(rule, rulePath, item, Port{Protocol: protocol, Port: &n}, numberField, numberField)
	default:
		c.ranged(rule, rulePath, item, protocol, *port.Range, field+".destinationPort.range")
	}
}

// ranged converts a port range. path is its field path within item.
func (c *converter) ranged(rule *Rule, rulePath, item string, protocol identity.Protocol, r clusterPortRange, path string) {
	start := intstr.FromInt32(r.Start)
	end := r.End
	c.putPort(rule, rulePath, item, Port{Protocol: protocol, Port: &start, EndPort: &end}, path+".start", path+".end")
	if r.Start == r.End {
		c.add(item+"."+path+".end", "a range from %d to itself; want a number", r.Start)
	}
}
