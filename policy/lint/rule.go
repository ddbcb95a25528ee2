package lint

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rule is a rule with its subject, peers, ports and position in the order of evaluation.
type rule struct {
	policy.Rule
	owner    *policy.Policy
	dir      policy.Direction
	position int // index of the rule in its policy
	index    int // index of the rule in linter.rules
	subject  pods
	peers    []peer // a rule without peers gets one peer of kind anyPeer
	ports    []ports
	byBlock  *index // built on first use
}

// path returns the rule's field path, such as "spec.ingress[0]".
func (r *rule) path() string { return fmt.Sprintf("spec.%s[%d]", r.dir, r.position) }

func (r *rule) portPath(i int) string { return fmt.Sprintf("%s.ports[%d]", r.path(), i) }

// String returns a text such as "shop/cart ingress[0]", followed by the rule's name if it has one.
func (r *rule) String() string {
	where := r.owner.Name
	if r.owner.Namespace != "" {
		where = r.owner.Namespace + "/" + r.owner.Name
	}
	if r.Name != "" {
		return fmt.Sprintf("%s %s[%d] %q", where, r.dir, r.position, r.Name)
	}
	return fmt.Sprintf("%s %s[%d]", where, r.dir, r.position)
}

// expired reports whether the rule has expired.
func (r *rule) expired(now time.Time) bool { return !r.Expires.IsZero() && !r.Expires.After(now) }

// outlives reports whether r expires no earlier than a.
func (r *rule) outlives(a *rule) bool {
	return r.Expires.IsZero() || (!a.Expires.IsZero() && !r.Expires.Before(a.Expires))
}

// anyPeer is the kind of the peer that stands for an empty list of peers. No valid peer has it.
const anyPeer = policy.PeerNone

// peer is one peer of a rule. kind determines which fields are set.
type peer struct {
	kind   policy.PeerKind
	pods   pods
	ranges []netip.Prefix // the block without its exceptions, sorted and disjoint
	name   string         // name of the network, Service, DNS name or AddressGroup
	nodes  labels
	// narrowed is set if the peer matches only a subset of what the fields above describe: external
	// addresses, remote nodes, or, in a GlobalPolicy, the subject's namespace.
	narrowed bool
}

func (p peer) isNetwork(name string) bool { return p.kind == policy.PeerNetwork && p.name == name }

// contains reports whether an address is in the ranges of a block.
func (p peer) contains(a netip.Addr) bool {
	return slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return x.Contains(a) })
}

// ports is a protocol with a range of ports or a port's name.
type ports struct {
	every     bool // every protocol and port
	protocol  identity.Protocol
	name      string
	low, high int32
}

func singlePort(protocol identity.Protocol, port int32) ports {
	return ports{protocol: protocol, low: port, high: port}
}

func subjectOf(p *policy.Policy) pods {
	own := readLabels(&p.Spec.PodSelector)
	if p.Namespace != "" {
		return inNamespace(p.Namespace, own)
	}
	return pods{readLabels(p.Spec.NamespaceSelector), own}
}

func readPeer(p *policy.Policy, x policy.Peer) peer {
	out := peer{kind: x.Kind(), narrowed: x.External || x.Remote}
	//exhaustive:enforce
	switch out.kind {
	case policy.PeerPods:
		out.pods = peerPods(p, x)
		out.narrowed = x.NamespaceSelector == nil && p.Kind == policy.KindGlobalPolicy
	case policy.PeerIPBlock:
		out.ranges = ranges(x)
	case policy.PeerNetwork:
		out.name = x.Network
	case policy.PeerService:
		out.name = cmp.Or(x.Service.Namespace, p.Namespace) + "/" + x.Service.Name
	case policy.PeerDNSName:
		out.name = strings.ToLower(strings.TrimSuffix(x.DNSName, "."))
	case policy.PeerNodes:
		out.nodes = readLabels(x.NodeSelector)
	case policy.PeerAddressGroup:
		out.name = x.AddressGroup
	case policy.PeerAPIServer, policy.PeerNone:
	}
	return out
}

// peerPods returns the pods that the selectors of a peer can match.
func peerPods(p *policy.Policy, x policy.Peer) pods {
	own := readLabels(x.PodSelector)
	switch {
	case x.NamespaceSelector == nil && p.Kind == policy.KindGlobalPolicy:
		return pods{subjectOf(p).namespaces, own}
	case x.NamespaceSelector == nil && p.Namespace != "":
		return inNamespace(p.Namespace, own)
	}
	return pods{readLabels(x.NamespaceSelector), own}
}

// ranges returns the prefixes of an ipBlock without its exceptions, or nil if it is invalid.
func ranges(x policy.Peer) []netip.Prefix {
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
	return identity.Subtract(block.Masked(), identity.Union(except))
}

func readPort(x policy.Port) ports {
	out := ports{protocol: cmp.Or(x.Protocol, identity.TCP), high: 65535}
	switch {
	case x.Port == nil: // all ports
	case x.Port.Type == intstr.String:
		out.name = x.Port.StrVal
	default:
		out.low = x.Port.IntVal
		out.high = x.Port.IntVal
		if x.EndPort != nil {
			out.high = *x.EndPort
		}
	}
	return out
}

func readRule(p *policy.Policy, d policy.Direction, i int) *rule {
	r := &rule{Rule: p.Rules(d)[i], owner: p, dir: d, position: i, subject: subjectOf(p)}
	allowsEgress := d == policy.Egress && r.Action == policy.ActionAllow
	for _, x := range r.Peers {
		parsed := readPeer(p, x)
		if allowsEgress && x.Network == policy.NetworkWorld { // it excludes nodes and the API server
			parsed.narrowed = true
		}
		r.peers = append(r.peers, parsed)
	}
	if len(r.peers) == 0 {
		r.peers = []peer{{kind: anyPeer}}
	}
	for _, x := range r.Ports {
		r.ports = append(r.ports, readPort(x))
	}
	if len(r.ports) == 0 {
		r.ports = []ports{{every: true}}
	}
	return r
}
