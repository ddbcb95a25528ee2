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
	of      *policy.Policy
	dir     policy.Direction
	at      int // index of the rule in its policy
	index   int // index of the rule in linter.rules
	subject pods
	peers   []peer // a rule without peers gets one peer of kind anyPeer
	ports   []ports
	byBlock *index // built on first use
}

// path returns the rule's field path, such as "spec.ingress[0]".
func (r *rule) path() string { return fmt.Sprintf("spec.%s[%d]", r.dir, r.at) }

func (r *rule) portPath(i int) string { return fmt.Sprintf("%s.ports[%d]", r.path(), i) }

// String returns a text such as "shop/cart ingress[0]", followed by the rule's name if it has one.
func (r *rule) String() string {
	where := r.of.Name
	if r.of.Namespace != "" {
		where = r.of.Namespace + "/" + r.of.Name
	}
	if r.Name != "" {
		return fmt.Sprintf("%s %s[%d] %q", where, r.dir, r.at, r.Name)
	}
	return fmt.Sprintf("%s %s[%d]", where, r.dir, r.at)
}

// expired reports whether the rule has expired.
func (r *rule) expired(now time.Time) bool { return !r.Expires.IsZero() && !r.Expires.After(now) }

// outlives reports whether r expires no earlier than a.
func (r *rule) outlives(a *rule) bool {
	return r.Expires.IsZero() || !a.Expires.IsZero() && !r.Expires.Before(a.Expires)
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

// ports is a protocol with a range of ports or a port's name.
type ports struct {
	every     bool // every protocol and port
	protocol  identity.Protocol
	name      string
	low, high int32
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
		return pods{subjectOf(p).spaces, own}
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
	case x.Port == nil:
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
	r := &rule{Rule: p.Rules(d)[i], of: p, dir: d, at: i, subject: subjectOf(p)}
	for _, x := range r.Peers {
		one := readPeer(p, x)
		one.narrowed = one.narrowed || x.Network == policy.NetworkWorld && d == policy.Egress && r.Action == policy.ActionAllow
		r.peers = append(r.peers, one)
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

// within reports whether q certainly contains p.
func (p peer) within(q peer) bool {
	switch {
	case q.kind == anyPeer:
		return true
	case p.kind == policy.PeerPods && q.kind == policy.PeerNetwork && q.name == policy.NetworkCluster:
		return true
	case p.kind != q.kind, q.narrowed && !p.narrowed:
		return false
	}
	//exhaustive:enforce
	switch p.kind {
	case policy.PeerPods:
		return p.pods.within(q.pods)
	case policy.PeerIPBlock:
		return !slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return !covered(x, q.ranges) })
	case policy.PeerDNSName:
		return p.name == q.name || wildcard(q.name, p.name)
	case policy.PeerNodes:
		return p.nodes.within(q.nodes)
	case policy.PeerNetwork, policy.PeerService, policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone: // compared by name
	}
	return p.name == q.name
}

// covered reports whether the disjoint blocks together contain x.
func covered(x netip.Prefix, blocks []netip.Prefix) bool {
	for _, b := range blocks {
		if b.Bits() <= x.Bits() && b.Contains(x.Addr()) {
			return true
		}
	}
	return len(identity.Subtract(x, blocks)) == 0
}

// wildcard reports whether a pattern certainly covers a name or another pattern.
func wildcard(pattern, name string) bool {
	if !strings.ContainsAny(name, "*?") {
		return policy.MatchesName(pattern, name)
	}
	return strings.HasPrefix(pattern, "*.") && strings.HasSuffix(name, pattern[1:])
}

// disjoint reports whether p and q certainly do not overlap.
func (p peer) disjoint(q peer) bool {
	if p.kind != q.kind {
		return false
	}
	switch p.kind {
	case policy.PeerPods:
		return p.pods.disjoint(q.pods)
	case policy.PeerIPBlock:
		return !slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return slices.ContainsFunc(q.ranges, x.Overlaps) })
	case policy.PeerNodes:
		return p.nodes.disjoint(q.nodes)
	}
	return false
}

// within reports whether list admits everything that p admits.
func (p ports) within(list []ports) bool {
	reach := p.low // all ports of p below reach are covered
	for again := true; again; {
		again = false
		for _, q := range list {
			switch {
			case q.every, !p.every && q == p:
				return true
			case p.every || q.protocol != p.protocol || q.name != "":
			case p.name != "":
				if q.low <= 1 && q.high == 65535 {
					return true // q has every port, so it includes any named one
				}
			case q.low <= reach && q.high >= reach:
				if q.high >= p.high {
					return true
				}
				reach = q.high + 1
				again = true
			}
		}
	}
	return false
}

func (p ports) disjoint(q ports) bool {
	switch {
	case p.every || q.every:
		return false
	case p.protocol != q.protocol:
		return true
	case p.name != "" || q.name != "":
		return false
	}
	return p.high < q.low || q.high < p.low
}

// disjoint reports whether two rules certainly do not overlap.
func (r *rule) disjoint(q *rule) bool {
	if r.dir != q.dir || r.subject.disjoint(q.subject) {
		return true
	}
	apart := !slices.ContainsFunc(r.peers, func(p peer) bool {
		return slices.ContainsFunc(q.peers, func(x peer) bool { return !p.disjoint(x) })
	})
	return apart || !slices.ContainsFunc(r.ports, func(p ports) bool {
		return slices.ContainsFunc(q.ports, func(x ports) bool { return !p.disjoint(x) })
	})
}

// coveredBy reports whether q certainly matches every connection that r matches.
func (r *rule) coveredBy(q *rule) bool {
	if r.dir != q.dir || !q.outlives(r) || !r.subject.within(q.subject) {
		return false
	}
	return !slices.ContainsFunc(r.peers, func(p peer) bool { return !q.admits(p) }) && !slices.ContainsFunc(r.ports, func(p ports) bool { return !p.within(q.ports) })
}
