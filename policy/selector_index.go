package policy

import (
	"net/netip"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// maxLinkValues is the maximum number of values of a selector term that is used for indexing.
const maxLinkValues = 16

// links indexes rules by the workloads and addresses that their peers can match. It is built on first use.
type links struct {
	once         sync.Once
	labels       map[labelLink][]link    // peers that require a pod label; without a key, those for all pods of a namespace
	byNamespace  map[labelPair][]link    // peers that require a namespace label
	rest         []link                  // selector peers that require neither kind of label
	served       map[string][]link       // Service peers, by the namespace of the Service
	blocks       map[netip.Prefix][]link // egress to CIDRs
	groups       []link                  // egress to AddressGroups, whose sorted members are too many to index
	bits         [2][]int                // prefix lengths in blocks, by family
	nets         []link                  // egress to named networks
	named        []link                  // egress to blocks on a named port, which is resolved at the address's owner
	toHosts      []link                  // egress to nodes, the API server and resolvers
	toServices   []link                  // egress to a Service, whose endpoints may be any addresses
	external     []link                  // CIDRs that exclude pods
	hosts        []link                  // peers that match or exclude the addresses of nodes
	namespaces   []link                  // peers that select whole namespaces, which may include OpenShift's namespace for nodes
	world        []link                  // peers that are the network "world"
	wholeCluster []link                  // peers that match all pods
	hasNames     bool                    // a rule has a DNS name
}

// link is a rule with one of its peers. peer is nil if the rule has none.
type link struct {
	*rule
	peer *peer
}

type labelLink struct{ namespace, key, value string } // an empty namespace matches all
type labelPair struct{ key, value string }            // a label of a pod or a namespace

// linked returns the set's links, building them on first use.
func (s *Set) linked() *links {
	s.links.once.Do(func() { s.links.build(s.policies) })
	return &s.links
}

func (l *links) build(policies []*compiled) {
	l.labels = map[labelLink][]link{}
	l.byNamespace = map[labelPair][]link{}
	l.served = map[string][]link{}
	l.blocks = map[netip.Prefix][]link{}
	var all []link
	for _, c := range policies {
		for side := range c.directions {
			for i := range side.rules {
				all = side.rules[i].links(all)
			}
		}
	}
	uses := countLabelUses(all) // a peer is indexed by its rarest label
	for _, x := range all {
		l.add(x, uses)
	}
	for p := range l.blocks {
		f := familyOfAddr(p.Addr())
		l.bits[f] = withLength(l.bits[f], p)
	}
}

// countLabelUses counts how often the pod selectors of peers name each label value.
func countLabelUses(all []link) map[labelPair]int {
	uses := map[labelPair]int{}
	for _, x := range all {
		if x.peer == nil || x.peer.kind != PeerPods || x.peer.pods == nil {
			continue
		}
		for i := range x.peer.pods.terms {
			t := &x.peer.pods.terms[i]
			for _, v := range t.values {
				uses[labelPair{t.key, v}]++
			}
		}
	}
	return uses
}

func (r *rule) links(out []link) []link {
	if len(r.peers) == 0 {
		return append(out, link{r, nil})
	}
	for i := range r.peers {
		out = append(out, link{r, &r.peers[i]})
	}
	return out
}

// byPortName reports whether the rule depends on the ports that the peer declares, as egress to a
// named port does.
func (r *rule) byPortName() bool {
	for i := range r.ports {
		if r.ports[i].name != "" {
			return r.dir == Egress
		}
	}
	return false
}

func (l *links) add(x link, uses map[labelPair]int) {
	p := x.peer
	if p == nil {
		l.block(x, identity.Everything)
		return
	}
	if p.kind == PeerNodes || p.kind == PeerAPIServer || p.external || p.isWorld() {
		l.hosts = append(l.hosts, x)
	}
	if p.wholeNamespaces() {
		l.namespaces = append(l.namespaces, x)
	}
	if p.isCluster() {
		l.wholeCluster = append(l.wholeCluster, x)
	}
	//exhaustive:enforce
	switch p.kind {
	case PeerPods:
		l.selecting(x, uses)
		if p.wholeCluster() {
			l.nets = appendEgress(l.nets, x)
		}
	case PeerIPBlock, PeerAddressGroup:
		l.block(x, p.prefixes)
		if p.external {
			l.external = append(l.external, x)
		}
	case PeerNetwork:
		l.addNetwork(x)
	case PeerService:
		l.served[p.service.Namespace] = append(l.served[p.service.Namespace], x)
		l.toServices = appendEgress(l.toServices, x)
	case PeerNodes, PeerAPIServer:
		l.toHosts = appendEgress(l.toHosts, x)
	case PeerDNSName:
		l.hasNames = true
	case PeerNone:
	}
}

// addNetwork adds a link whose peer is a named network.
func (l *links) addNetwork(x link) {
	switch x.peer.network {
	case NetworkCluster:
		l.rest = append(l.rest, x)
		l.nets = append(l.nets, x)
	case NetworkNode, NetworkDNS:
		l.toHosts = appendEgress(l.toHosts, x)
	case NetworkWorld:
		l.world = append(l.world, x)
		l.external = append(l.external, x)
		l.nets = appendEgress(l.nets, x)
	default:
		l.nets = appendEgress(l.nets, x)
	}
}

// appendEgress appends x to list if it belongs to an egress rule.
func appendEgress(list []link, x link) []link {
	if x.dir != Egress {
		return list
	}
	return append(list, x)
}

// block indexes an egress peer by address. At ingress, a block does not depend on any workload.
func (l *links) block(x link, blocks []netip.Prefix) {
	if x.dir != Egress {
		return
	}
	if x.byPortName() {
		l.named = append(l.named, x)
	}
	if x.peer != nil && x.peer.kind == PeerAddressGroup {
		l.groups = append(l.groups, x)
		return
	}
	for _, b := range blocks {
		l.blocks[b] = append(l.blocks[b], x)
	}
}

// selecting indexes a selector peer by the first of these that it requires: a pod label (the rarest one), one namespace,
// or a namespace label. A peer that requires none of them goes into l.rest.
func (l *links) selecting(x link, uses map[labelPair]int) {
	p := x.peer
	own := "" // the only namespace that the peer can match, if there is one
	if p.spaces == nil {
		own = p.own
	}
	if best := rarest(p.pods, uses); best != nil {
		for _, v := range best.values {
			k := labelLink{own, best.key, v}
			l.labels[k] = append(l.labels[k], x)
		}
		return
	}
	if own != "" {
		l.labels[labelLink{namespace: own}] = append(l.labels[labelLink{namespace: own}], x)
		return
	}
	if best := rarest(p.spaces, nil); best != nil {
		for _, v := range best.values {
			k := labelPair{best.key, v}
			l.byNamespace[k] = append(l.byNamespace[k], x)
		}
		return
	}
	l.rest = append(l.rest, x)
}

// rarest returns the In term with the fewest uses, or nil.
func rarest(s *selector, uses map[labelPair]int) *term {
	if s == nil {
		return nil
	}
	var best *term
	least := 0
	for i := range s.terms {
		t := &s.terms[i]
		if t.op != metav1.LabelSelectorOpIn || len(t.values) > maxLinkValues {
			continue
		}
		n := 0
		for _, v := range t.values {
			n += uses[labelPair{t.key, v}]
		}
		if best == nil || n < least {
			best = t
			least = n
		}
	}
	return best
}

// eachSelectorPeer calls visit for every selector peer that may match a workload. It may call visit more
// than once for a peer.
func (l *links) eachSelectorPeer(w *identity.Workload, visit func(link)) {
	each := func(list []link) {
		for _, x := range list {
			visit(x)
		}
	}
	each(l.rest)
	each(l.labels[labelLink{namespace: w.Namespace}])
	withLabel := func(key, value string) {
		each(l.labels[labelLink{w.Namespace, key, value}])
		each(l.labels[labelLink{"", key, value}])
	}
	for k, v := range w.Labels {
		withLabel(k, v)
	}
	withLabel(identity.ServiceLabel, identity.LabelValue(w.Service.Name))
	for k, v := range w.OtherLabels() {
		withLabel(k, v)
	}
	withLabel(identity.ServiceAccountLabel, identity.LabelValue(w.ServiceAccount.String()))
	for k, v := range w.NamespaceLabels {
		each(l.byNamespace[labelPair{k, v}])
	}
}

// eachBlockAround calls visit for every egress rule with a block that contains an address.
func (l *links) eachBlockAround(v *identity.View, a netip.Addr, visit func(link)) {
	for _, bits := range l.bits[familyOfAddr(a)] {
		if p, err := a.Prefix(bits); err == nil {
			for _, x := range l.blocks[p] {
				visit(x)
			}
		}
	}
	for _, x := range l.groups {
		if inSorted(x.peer.prefixes, a) {
			visit(x)
		}
	}
	for _, x := range l.nets {
		if x.peer.inNetwork(v, a) {
			visit(x)
		}
	}
}

// inNetwork reports whether an address is in the blocks of a peer that is a named network, or the whole cluster.
func (p *peer) inNetwork(v *identity.View, a netip.Addr) bool {
	switch p.network {
	case "", NetworkCluster:
		return inSorted(v.Cluster(), a) || inSorted(v.PodRanges(), a)
	case NetworkWorld:
		return inSorted(v.World(), a) || v.InWorld(a)
	}
	return inSorted(v.Networks[p.network], a)
}
