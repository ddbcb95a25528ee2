package policy

import (
	"fmt"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// denialReason explains a default denial and names the nearest rule: one that allows the peer on
// other ports, or else one that allows the port for other peers.
func (s side) denialReason(q *query) (reason, nearest string) {
	end := fmt.Sprintf("%s/%s", q.subject.Namespace, q.subject.Name)
	var peerFits, portFits *rule
	rules := 0
	for _, r := range s.spaces {
		if r.action != ActionAllow {
			continue
		}
		rules++
		if peerFits == nil && r.matchPeers(q) != noMatch {
			peerFits = r
		}
		if portFits == nil && len(r.ports) > 0 && r.matchPorts(q) {
			portFits = r
		}
	}
	isolated := fmt.Sprintf("%s of %s is isolated by %s", q.dir, end, count.List(s.Policies, maxNamed))
	to := "from"
	if q.dir == Egress {
		to = "to"
	}
	for _, c := range s.isolators {
		for _, r := range c.sideRules(q.dir).ended {
			if r.action == ActionAllow && r.match(q) != noMatch {
				return fmt.Sprintf("%s, and %s, which allowed %s %s %s, expired at %s",
					isolated, r.name, portName(q), to, otherName(q), r.expires.UTC().Format("2006-01-02 15:04 UTC")), r.name
			}
		}
	}
	switch {
	case peerFits != nil:
		return fmt.Sprintf("%s, and no rule allows %s %s %s; nearest: %s allows %s only",
			isolated, portName(q), to, otherName(q), peerFits.name, peerFits.what), peerFits.name
	case portFits != nil:
		return fmt.Sprintf("%s, and no rule allows %s %s %s; nearest: %s allows it %s %s only",
			isolated, portName(q), to, otherName(q), portFits.name, to, portFits.who), portFits.name
	case rules == 0:
		return fmt.Sprintf("%s, which has no %s rule: nothing is allowed", isolated, q.dir), ""
	}
	return fmt.Sprintf("%s, and no rule allows %s %s %s", isolated, portName(q), to, otherName(q)), ""
}

// maxNamed limits the list items that a message names.
const maxNamed = 4

func otherName(q *query) string {
	p := q.other
	switch {
	case p.Workload != nil:
		return p.Workload.Namespace + "/" + p.Workload.Name
	case p.Kind == identity.World:
		return "world (" + p.Addr.String() + ")"
	case p.Addr.IsValid():
		return p.String() + " (" + p.Addr.String() + ")"
	}
	return p.String()
}

func portName(q *query) string {
	if q.protocol.IsICMP() {
		return fmt.Sprintf("%s type %d", q.protocol, q.port)
	}
	if !q.protocol.HasPorts() {
		return "protocol " + q.protocol.Name()
	}
	return fmt.Sprintf("%s/%d", q.protocol, q.port)
}

// describeAll describes a rule's peers or ports.
func describeAll[T fmt.Stringer](list []T) string {
	out := make([]string, 0, min(len(list), maxNamed+1))
	for i, x := range list {
		if i == maxNamed {
			return fmt.Sprintf("%s and %d more", strings.Join(out, ", "), len(list)-maxNamed)
		}
		out = append(out, x.String())
	}
	return strings.Join(out, ", ")
}

// String returns, for example, "TCP/80", "TCP/8000-8999", "UDP/dns" or "SCTP (every port)".
func (p Port) String() string {
	protocol := p.protocol()
	switch {
	case portless(protocol):
		return "protocol " + protocol.Name()
	case p.Port == nil:
		return protocol.String() + " (every port)"
	case protocol.IsICMP():
		return protocol.String() + " type " + p.Port.String()
	case p.EndPort != nil:
		return fmt.Sprintf("%s/%d-%d", protocol, p.Port.IntVal, *p.EndPort)
	}
	return protocol.String() + "/" + p.Port.String()
}

// String returns, for example, "pods app=cart", "namespaces team=web", "10.0.0.0/8" or "world".
func (p Peer) String() string {
	if p.External {
		p.External = false
		return "external " + p.String()
	}
	//exhaustive:enforce
	switch p.Kind() {
	case PeerPods:
		return podsName(p)
	case PeerIPBlock:
		return blockName(p.IPBlock)
	case PeerNetwork:
		return p.Network
	case PeerService:
		return "service " + strings.TrimPrefix(p.Service.Namespace+"/"+p.Service.Name, "/")
	case PeerDNSName:
		return "name " + p.DNSName
	case PeerNodes:
		return p.nodesField() + " " + selectorName(p.NodeSelector)
	case PeerAPIServer:
		return "the API server"
	case PeerAddressGroup:
		return "address group " + p.AddressGroup
	case PeerNone:
	}
	return ""
}

func podsName(p Peer) string {
	var parts []string
	if p.PodSelector != nil {
		parts = append(parts, "pods "+selectorName(p.PodSelector))
	}
	if p.NamespaceSelector != nil {
		parts = append(parts, "namespaces "+selectorName(p.NamespaceSelector))
	}
	return strings.Join(parts, " of ")
}

func blockName(b *networkingv1.IPBlock) string {
	if len(b.Except) == 0 {
		return b.CIDR
	}
	return b.CIDR + " except " + count.List(b.Except, maxNamed)
}

func selectorName(s *metav1.LabelSelector) string {
	if len(s.MatchLabels) == 0 && len(s.MatchExpressions) == 0 {
		return "(all)"
	}
	return metav1.FormatLabelSelector(s)
}
