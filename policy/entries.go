package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Entries compiles the policies of one workload against a view. The result agrees with [Set.Evaluate] for every
// address, protocol and port. It includes all built-in rules except [BuiltInSelf], because a workload's traffic with
// its own addresses is never filtered.
//
// The exception is a node that a policy has closed (see [Set.ClosesNode]). Its addresses stay allowed, because the clients
// that it forwards arrive with them. Only the node can tell those from its own, so it applies [End.Rulings] itself.
func (s *Set) Entries(v *identity.View, w *identity.Workload) Sides {
	return Sides{Egress: s.entries(v, w, Egress), Ingress: s.entries(v, w, Ingress)}
}

func (s *Set) entries(v *identity.View, w *identity.Workload, d Direction) Side {
	if w == nil || w.HostNetwork {
		return Side{}
	}
	l := s.orderedRules(w, d)
	if l.noPolicy {
		return Side{}
	}
	return compileSide(v, w, &l).Side
}

// gather collects the matches of all rules.
func (b *builder) gather(l *orderedRules) {
	b.builtIn(l)
	l.each(func(r *rule, admin bool, rank int32) {
		b.rule(r, precedence{rank: rank, admin: admin, action: r.action, rule: r.name})
	})
	b.markCluster()
	if b.dir == Egress {
		b.metadataLookups(l)
		b.deniedResolverBackends(l)
	} else {
		b.hairpins(l)
	}
}

// precedence is the position of a match in the order of evaluation, with its action.
type precedence struct {
	rank   int32 // lower is evaluated first
	admin  bool  // the match is in the admin tier, which precedes all others
	action Action
	scope  scope     // whether the match applies inside the cluster; see external.go
	role   rangeRole // zero unless the match concerns the pod ranges; see pod_ranges.go
	rule   string    // the name of the rule
}

// ruleMatch is a rule's effect on one block and range of ports.
type ruleMatch struct {
	peer      netip.Prefix
	protocol  identity.Protocol // AnyProtocol matches every protocol and port
	low, high uint16
	kind      matchKind
	precedence
}

func (p *ruleMatch) covers(protocol identity.Protocol, port uint16) bool {
	if p.protocol == identity.AnyProtocol {
		return true
	}
	return p.protocol == protocol && p.low <= port && port <= p.high
}

// builder collects the matches of one side.
type builder struct {
	view         *identity.View
	subject      *identity.Workload
	dir          Direction
	orderedRules *orderedRules
	only         netip.Addr  // if valid, only this address is compiled, without names
	at           precedence  // the precedence of the rule that is being compiled
	raw          []ruleMatch // the matches of addresses so far, unsorted
	names        []nameMatch // the matches of DNS names so far

	deniedBackends []DeniedBackend
	external       []*peer // the external peers seen so far
}

// nameMatch is a rule's effect on a DNS name.
type nameMatch struct {
	NameEntry
	precedence
}

// add records that the current rule matches a block on a range of ports. It skips a block other than the address b.only,
// if that is set, and a protocol that does not exist in the block's address family.
func (b *builder) add(p netip.Prefix, ports ports, kind matchKind) {
	if b.only.IsValid() && (!p.IsSingleIP() || p.Addr() != b.only) {
		return
	}
	if sameFamily(ports.protocol, p.Addr()) {
		b.raw = append(b.raw, ruleMatch{
			peer:       p,
			protocol:   ports.protocol,
			low:        ports.low,
			high:       ports.high,
			kind:       kind,
			precedence: b.at,
		})
	}
}

// everyPort is the port list entry for a rule without ports.
var everyPort = ports{protocol: identity.AnyProtocol, high: 65535}

// builtIn adds the matches of the built-in rules: ingress from the node, and egress to DNS.
func (b *builder) builtIn(l *orderedRules) {
	switch {
	case b.dir == Ingress && !b.view.NoNode:
		b.at = precedence{rank: rankNode, admin: true, rule: BuiltInNode}
		for _, a := range slices.Concat(b.view.NodeOf(b.subject), b.view.ProxySources(b.subject)) {
			b.add(identity.Single(a), everyPort, byName)
		}
	case b.dir == Egress && !b.view.NoDNS && l.isolated():
		b.at = precedence{rank: l.dnsRank(), rule: BuiltInDNS}
		for _, p := range []identity.Protocol{identity.TCP, identity.UDP} {
			for _, a := range b.view.ResolversOf(b.subject) {
				b.add(identity.Single(a), ports{protocol: p, low: dnsPort, high: dnsPort}, byName)
			}
			for _, r := range resolverPorts(b.view, b.subject, p) {
				b.add(identity.Single(r.addr), ports{protocol: p, low: r.port, high: r.port}, byName)
			}
		}
	}
}

// rule adds the matches for each peer and port of a rule.
func (b *builder) rule(r *rule, at precedence) {
	b.at = at
	if len(r.peers) == 0 {
		b.blocks(identity.Everything, r)
		return
	}
	for i := range r.peers {
		b.peer(&r.peers[i], r)
	}
}

func (b *builder) peer(p *peer, r *rule) {
	if p.selectsHosts(b.view, b.dir) {
		b.nodes(&peer{kind: PeerNodes, nodes: &selector{}}, r)
	}
	if p.external {
		b.externalPeer(p, r)
		return
	}
	//exhaustive:enforce
	switch p.kind {
	case PeerPods:
		if p.wholeCluster() {
			b.cluster(r)
		} else {
			b.pods(p, r)
		}
	case PeerIPBlock, PeerAddressGroup:
		b.blocks(p.prefixes, r)
	case PeerNetwork:
		if p.isWorld() {
			b.world(p, r)
		} else {
			b.network(p.network, r)
		}
	case PeerService:
		b.service(p.service, r)
		b.endpoints(p.service, r)
	case PeerDNSName:
		b.name(p.dnsName, r)
	case PeerNodes:
		b.nodes(p, r)
	case PeerAPIServer:
		b.addresses(apiServerAddrs(b.view, b.dir), r)
	case PeerNone:
	}
}

func (b *builder) network(name string, r *rule) {
	switch name {
	case NetworkNode:
		b.addresses(b.view.NodeOf(b.subject), r)
	case NetworkDNS:
		b.resolvers(r)
	case NetworkCluster:
		b.cluster(r)
	default:
		b.blocks(b.view.Networks[name], r)
	}
}

// name adds a DNS name. Named ports are skipped, because an outside host declares none.
func (b *builder) name(pattern string, r *rule) {
	if b.only.IsValid() {
		return
	}
	if len(r.ports) == 0 {
		b.names = append(b.names, nameMatch{NameEntry{Name: pattern, Rule: r.name}, b.at})
	}
	for _, x := range r.ports {
		if x.name == "" {
			entry := NameEntry{Name: pattern, Protocol: x.protocol, Port: x.low, EndPort: x.high, Rule: r.name}
			b.names = append(b.names, nameMatch{entry, b.at})
		}
	}
}

// pods adds every known workload that the peer selects.
func (b *builder) pods(p *peer, r *rule) {
	for _, w := range b.candidates(p) {
		if len(w.Addrs) > 0 && w.ID != b.subject.ID && p.selected(b.subject, w) {
			b.workload(w, r)
		}
	}
}

// service adds every workload behind a Service.
func (b *builder) service(s *ServiceRef, r *rule) {
	list := b.view.Behind(s.Namespace, s.Name)
	if b.only.IsValid() {
		list = slices.DeleteFunc(b.owner(), func(w *identity.Workload) bool { return !b.view.IsBehind(s.Namespace, s.Name, w) })
	}
	for _, w := range list {
		if w.ID != b.subject.ID && !w.HostNetwork {
			b.workload(w, r)
		}
	}
}

func (b *builder) workload(w *identity.Workload, r *rule) {
	for _, a := range w.Addrs {
		if b.view.OwnerFor(b.subject, a) == w { // the address may belong to another workload in the subject's network
			b.single(a, w, r, byName)
		}
	}
}

// owner returns the owner of the address b.only, if any.
func (b *builder) owner() []*identity.Workload {
	if w := b.view.OwnerFor(b.subject, b.only); w != nil {
		return []*identity.Workload{w}
	}
	return nil
}

func (b *builder) candidates(p *peer) []*identity.Workload {
	if b.only.IsValid() {
		return b.owner()
	}
	return p.candidates(b.view, b.subject)
}

// candidates returns a short list that includes all workloads that the peer selects.
func (p *peer) candidates(v *identity.View, subject *identity.Workload) []*identity.Workload {
	best := v.Workloads
	if p.spaces == nil {
		best = v.In(p.namespace(subject))
	}
	if p.pods == nil {
		return best
	}
	for i := range p.pods.terms {
		if list, ok := p.pods.terms[i].candidates(v); ok && len(list) < len(best) {
			best = list
		}
	}
	return best
}

// addresses adds single addresses that a peer identifies, such as those of nodes or resolvers. At egress, a named port is
// looked up in the workload that owns the address.
func (b *builder) addresses(addrs []netip.Addr, r *rule) {
	for _, a := range addrs {
		if b.only.IsValid() && a != b.only {
			continue
		}
		b.single(a, b.view.Owner(a), r, byName)
	}
}

// single adds one address with the rule's ports. w is its owner, or nil.
func (b *builder) single(a netip.Addr, w *identity.Workload, r *rule, kind matchKind) {
	p := identity.Single(a)
	if len(r.ports) == 0 {
		b.add(p, everyPort, kind)
	}
	for _, x := range r.ports {
		if x.name == "" {
			b.add(p, x, kind)
			continue
		}
		server := b.subject
		if b.dir == Egress {
			server = w
		}
		b.namedPort(p, server, x, kind)
	}
}

// namedPort adds the port numbers that the server declares under the name of x.
func (b *builder) namedPort(p netip.Prefix, server *identity.Workload, x ports, kind matchKind) {
	if server == nil || server.HostNetwork {
		return
	}
	for _, c := range server.Ports {
		if c.Name == x.name && c.Protocol == x.protocol {
			b.add(p, ports{protocol: x.protocol, low: c.Port, high: c.Port}, kind)
		}
	}
}

// blocks adds sorted, disjoint blocks with the rule's ports. At egress, only the destination workload can map a port
// name to a number, so named ports are resolved for each known workload in the blocks.
func (b *builder) blocks(blocks []netip.Prefix, r *rule) {
	listed := blocks
	if b.only.IsValid() {
		listed = containing(blocks, b.only)
	}
	b.blockPorts(listed, r)
	if r.byPortName() && len(blocks) > 0 {
		b.namedPortsIn(blocks, r)
	}
}

// namedPortsIn adds the rule's named ports for each workload in the blocks.
func (b *builder) namedPortsIn(blocks []netip.Prefix, r *rule) {
	all := b.view.Workloads
	if b.only.IsValid() {
		all = b.owner()
	}
	for _, w := range all {
		for _, a := range w.Addrs {
			if w.HostNetwork || w.ID == b.subject.ID || !inSorted(blocks, a) {
				continue
			}
			for _, x := range r.ports {
				if x.name != "" {
					b.namedPort(identity.Single(a), w, x, byName)
				}
			}
		}
	}
}

// blockPorts adds blocks with those of the rule's ports that do not depend on the peer.
func (b *builder) blockPorts(blocks []netip.Prefix, r *rule) {
	for _, p := range blocks {
		if len(r.ports) == 0 {
			b.add(p, everyPort, byAddress)
		}
		for _, x := range r.ports {
			switch {
			case x.name == "":
				b.add(p, x, byAddress)
			case b.dir == Ingress:
				b.namedPort(p, b.subject, x, byAddress)
			}
		}
	}
}
