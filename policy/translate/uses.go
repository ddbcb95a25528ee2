package translate

import (
	"fmt"
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Field is a feature of policies that engines handle differently.
type Field string

const (
	FieldNetworkPolicy    Field = "networkPolicy"        // the NetworkPolicy kind itself
	FieldNative           Field = "native"               // bulkhead.dev's Policy
	FieldClusterPolicy    Field = "clusterNetworkPolicy" // v1alpha2 and later
	FieldAdminPolicy      Field = "adminNetworkPolicy"   // AdminNetworkPolicy, BaselineAdminNetworkPolicy
	FieldPodSelector      Field = "podSelector"          // the selector of the policy's subject
	FieldEndPort          Field = "endPort"              // a range of ports
	FieldNamedPort        Field = "namedPort"            // a port by name
	FieldManyPorts        Field = "manyPorts"            // more than 24 ports in one rule
	FieldSCTP             Field = "sctp"
	FieldIPBlock          Field = "ipBlock"
	FieldExcept           Field = "except"                  // the exceptions of an ipBlock
	FieldIPv6             Field = "ipv6"                    // an IPv6 block
	FieldDualStack        Field = "dualStack"               // blocks of both families in one policy
	FieldNegativeSelector Field = "negativeSelector"        // NotIn, DoesNotExist
	FieldCombinedSelector Field = "namespaceAndPodSelector" // both in one peer
	FieldEgress           Field = "egress"
	FieldPriorityAbove99  Field = "priorityAbove99" // a priority above 99 in a cluster-wide kind
	FieldDomainNames      Field = "clusterNetworkPolicy.domainNames"
	FieldNodes            Field = "clusterNetworkPolicy.nodes"
)

// Fields lists all fields, in the order of the documentation.
var Fields = []Field{
	FieldNetworkPolicy, FieldNative, FieldClusterPolicy, FieldAdminPolicy, FieldPodSelector, FieldEndPort, FieldNamedPort, FieldManyPorts,
	FieldSCTP, FieldIPBlock, FieldExcept, FieldIPv6, FieldDualStack, FieldNegativeSelector, FieldCombinedSelector, FieldEgress,
	FieldPriorityAbove99, FieldDomainNames, FieldNodes,
}

// basic is the set of fields that are assumed to be supported unless a statement says otherwise.
var basic = map[Field]bool{FieldNetworkPolicy: true, FieldPodSelector: true, FieldEgress: true}

// Use is one place where a policy uses a field.
type Use struct {
	Field  Field  `json:"field"`
	Place  string `json:"place,omitempty"` // "shop.yaml:14:9"
	Policy string `json:"policy"`
	Path   string `json:"path"`
}

// manyPorts is the number of ports in one rule above which FieldManyPorts applies.
const manyPorts = 24

// Uses lists the fields that a policy uses, each with the position of its first occurrence.
func Uses(p *policy.Policy) []Use {
	u := &uses{source: p, seen: map[Field]bool{}, places: p.Positions()}
	switch p.Kind {
	case policy.KindPolicy, policy.KindGlobalPolicy, policy.KindAddressGroup:
		u.add(FieldNative, "kind")
	case policy.KindNetworkPolicy:
		u.add(FieldNetworkPolicy, "kind")
	case policy.KindClusterNetworkPolicy:
		u.add(FieldClusterPolicy, "kind")
	default:
		u.add(FieldAdminPolicy, "kind")
	}
	if p.Spec.Tier != policy.NamespaceTier && p.Spec.Priority > 99 {
		u.add(FieldPriorityAbove99, "spec.priority")
	}
	u.add(FieldPodSelector, "spec.podSelector")
	u.selector("spec.podSelector", &p.Spec.PodSelector)
	u.selector("spec.namespaceSelector", p.Spec.NamespaceSelector)
	if p.Isolates(policy.Egress) || len(p.Spec.Egress) > 0 {
		u.add(FieldEgress, "spec.egress")
	}
	eachRule(p, func(d policy.Direction, _ int, path string, r policy.Rule) {
		for i, x := range r.Peers {
			u.peer(peerPath(path, d, i), x)
		}
		for i, x := range r.Ports {
			u.port(fmt.Sprintf("%s.ports[%d]", path, i), x)
		}
		if len(r.Ports) > manyPorts {
			u.add(FieldManyPorts, path+".ports")
		}
	})
	return u.list
}

// uses holds the state of one call of Uses.
type uses struct {
	source *policy.Policy
	seen   map[Field]bool
	places *policy.Positions
	list   []Use

	hasIPv4 bool // an IPv4 block was seen
}

func (u *uses) add(f Field, path string) {
	if !u.seen[f] {
		u.seen[f] = true
		u.list = append(u.list, Use{Field: f, Place: u.places.At(path), Policy: u.source.Key().String(), Path: path})
	}
}

func (u *uses) selector(path string, s *metav1.LabelSelector) {
	if s == nil {
		return
	}
	for i, e := range s.MatchExpressions {
		if e.Operator == metav1.LabelSelectorOpNotIn || e.Operator == metav1.LabelSelectorOpDoesNotExist {
			u.add(FieldNegativeSelector, fmt.Sprintf("%s.matchExpressions[%d]", path, i))
		}
	}
}

func (u *uses) peer(path string, x policy.Peer) {
	u.selector(path+".podSelector", x.PodSelector)
	u.selector(path+".namespaceSelector", x.NamespaceSelector)
	//exhaustive:enforce
	switch x.Kind() {
	case policy.PeerIPBlock:
		u.add(FieldIPBlock, path+".ipBlock")
		if len(x.IPBlock.Except) > 0 {
			u.add(FieldExcept, path+".ipBlock.except")
		}
		if p, err := netip.ParsePrefix(x.IPBlock.CIDR); err == nil {
			if p.Addr().Is6() {
				u.add(FieldIPv6, path+".ipBlock.cidr")
			} else {
				u.hasIPv4 = true
			}
			if u.hasIPv4 && u.seen[FieldIPv6] {
				u.add(FieldDualStack, path+".ipBlock.cidr")
			}
		}
	case policy.PeerDNSName:
		u.add(FieldDomainNames, path+".dnsName")
	case policy.PeerNodes:
		u.add(FieldNodes, path+".nodes")
	case policy.PeerPods:
		if x.PodSelector != nil && x.NamespaceSelector != nil && !clusterWide(u.source) {
			u.add(FieldCombinedSelector, path)
		}
	case policy.PeerNetwork, policy.PeerService, policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone: // not in upstream kinds
	}
}

func (u *uses) port(path string, x policy.Port) {
	switch {
	case named(x):
		u.add(FieldNamedPort, path+".port")
	case x.EndPort != nil:
		u.add(FieldEndPort, path+".endPort")
	}
	if x.Protocol == identity.SCTP {
		u.add(FieldSCTP, path+".protocol")
	}
}
