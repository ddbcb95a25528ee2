package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// maxExceptions limits each list of a SharedDenial, because the node has a rule for every entry.
const maxExceptions = 512

// Placement says where the large AddressGroups of one workload are enforced.
type Placement struct {
	Set     *Set           // the policies from which the workload's own rules are compiled
	Denials []SharedDenial // the connections that the node must deny in addition
	Copies  int            // the CIDRs of large groups in the workload's own rules, counted once for each port
}

// SharedDenial is the effect of one Deny rule for a SharedGroup on one workload. Its entries may overlap.
type SharedDenial struct {
	Direction Direction
	Group     *SharedGroup
	Ports     []Entry // the rule's ports, with all addresses as their peer
	Except    []Entry // connections that are decided elsewhere: by an earlier rule, or by the workload's own rules
	// Answered are the requests in the opposite direction that policy may allow, and to which responses must therefore pass.
	// A datagram that looks like a response to any other request is denied, because the node also sees requests that the
	// workload's rules then drop.
	Answered []Entry
	OnDeny   OnDeny // for the caller to set
}

// Denies reports whether the denial applies to a connection with a peer.
func (d *SharedDenial) Denies(peer netip.Addr, protocol identity.Protocol, port uint16) bool {
	covers := func(e Entry) bool { return e.Peer.Contains(peer) && e.Covers(protocol, port) }
	return d.Group.Contains(peer) && slices.ContainsFunc(d.Ports, covers) && !slices.ContainsFunc(d.Except, covers)
}

// Equal reports whether two denials are identical, including the version of their group.
func (d SharedDenial) Equal(o SharedDenial) bool {
	return d.Direction == o.Direction && d.Group == o.Group && d.OnDeny == o.OnDeny &&
		slices.Equal(d.Ports, o.Ports) && slices.Equal(d.Except, o.Except) && slices.Equal(d.Answered, o.Answered)
}

// HasLargeGroups reports whether any placement can have denials or copies.
func (sp *GroupSplit) HasLargeGroups() bool { return sp.large }

// Place returns the placement of a workload in the view of the split. nodeSees reports whether the node can filter a
// direction of the workload. If the node cannot enforce one of the denials, all of them stay in the workload's own rules.
func (sp *GroupSplit) Place(v *identity.View, w *identity.Workload, nodeSees func(Direction) bool) Placement {
	if !sp.large || w.HostNetwork {
		return Placement{Set: sp.set}
	}
	p := placer{split: sp, view: v, subject: w}
	p.egress = sp.set.orderedRules(w, Egress)
	p.ingress = sp.set.orderedRules(w, Ingress)
	unseen := func(d SharedDenial) bool { return !nodeSees(d.Direction) }
	expressible := p.addDenials(&p.egress)
	if expressible {
		expressible = p.addDenials(&p.ingress)
	}
	nodeEnforces := expressible && !slices.ContainsFunc(p.denials, unseen)
	out := Placement{Set: sp.set, Copies: p.copies(&p.egress, nodeEnforces) + p.copies(&p.ingress, nodeEnforces)}
	if nodeEnforces {
		out.Set = sp.rest
		out.Denials = p.denials
	}
	return out
}

// placer computes one Placement.
type placer struct {
	split           *GroupSplit
	view            *identity.View
	subject         *identity.Workload
	egress, ingress orderedRules
	denials         []SharedDenial
}

// copies counts one direction's part of [Placement.Copies]. If nodeEnforces is set, a Deny rule keeps only the local CIDRs
// of its group.
func (p *placer) copies(l *orderedRules, nodeEnforces bool) (n int) {
	l.each(func(r *rule, _ bool, _ int32) {
		for _, x := range r.peers {
			if x.group == "" || len(x.prefixes) < p.split.minCIDRs {
				continue
			}
			cidrs := x.prefixes
			if nodeEnforces && r.action == ActionDeny {
				cidrs = p.split.groups[x.group].local
			}
			n += len(cidrs) * max(1, len(r.ports))
		}
	})
	return n
}

// addDenials adds the denials of one direction, and reports whether the node can express all of them.
func (p *placer) addDenials(l *orderedRules) bool {
	rules := slices.Concat(l.admin, l.spaces, l.baseline)
	for i, r := range rules {
		for _, x := range r.peers {
			g := p.split.groups[x.group]
			if g == nil || r.action != ActionDeny {
				continue
			}
			earlier, ok := p.deciding(rules[:i], len(l.admin))
			if !ok {
				return false
			}
			fits := p.addDenial(r, g, earlier)
			if !fits {
				return false
			}
		}
	}
	return true
}

// deciding takes the rules that precede a Deny rule, and returns those that make exceptions to it: a connection that
// matches one of them never reaches the Deny rule. admins is the number of rules in the admin tier, which come first.
// It returns false if the exceptions cannot be expressed by addresses and ports alone.
func (p *placer) deciding(earlier []*rule, admins int) (out []*rule, ok bool) {
	denyInLaterTier := len(earlier) >= admins
	passed := false // an earlier Pass rule sends some connections on to the Deny rule
	for i, r := range earlier {
		hasName := slices.ContainsFunc(r.peers, func(x peer) bool { return x.kind == PeerDNSName })
		inAdminTier := i < admins
		switch {
		case r.action == ActionDeny: // its matches are denied anyway
		case !hasName && len(p.blocksOf(r)) == 0: // it matches only pods, nodes and the like, which are never in a SharedGroup
		case r.action == ActionPass && inAdminTier && denyInLaterTier: // its matches still reach the Deny rule
			passed = true
		case hasName: // the addresses of a name are not known in advance
			return nil, false
		case passed && inAdminTier: // some of this rule's matches skip it because of the earlier Pass rule
			return nil, false
		default:
			out = append(out, r)
		}
	}
	return out, true
}

// addDenial adds the denial of a group by a rule, and reports whether its lists are within maxExceptions.
func (p *placer) addDenial(r *rule, g *splitGroup, earlier []*rule) bool {
	d := SharedDenial{Direction: r.dir, Group: g.shared, Ports: p.entries(identity.Everything, r)}
	allPorts := &rule{} // a rule without ports matches all of them
	d.Except = append(p.entriesOf(earlier, g.shared), p.entries(g.late, allPorts)...)
	if r.dir == Egress && p.ingress.isolated() {
		allowing := slices.Concat(p.ingress.admin, p.ingress.spaces)
		allowing = slices.DeleteFunc(allowing, func(r *rule) bool { return r.action != ActionAllow })
		d.Answered = p.entriesOf(allowing, g.shared)
	} else {
		d.Answered = p.entries(identity.Everything, allPorts)
	}
	if len(d.Ports) > 0 && len(g.shared.CIDRs) > 0 {
		p.denials = append(p.denials, d)
	}
	return max(len(d.Ports), len(d.Except), len(d.Answered)) <= maxExceptions
}

// entriesOf returns the blocks and ports of rules. As long as they fit, it includes those outside the group, so that
// they are already in effect when the group gains a CIDR that overlaps them.
func (p *placer) entriesOf(rules []*rule, g *SharedGroup) (out []Entry) {
	for _, r := range rules {
		blocks := p.blocksOf(r)
		if len(out)+len(blocks)*max(1, len(r.ports)) > maxExceptions/2 {
			blocks = slices.DeleteFunc(blocks, func(b netip.Prefix) bool { return len(overlapping(g.CIDRs, b)) == 0 })
		}
		out = append(out, p.entries(blocks, r)...)
	}
	return out
}

// blocksOf returns the CIDRs that a rule matches. It omits peers such as pods and nodes, whose addresses have a role (see
// roles) and are therefore never in a SharedGroup.
func (p *placer) blocksOf(r *rule) (out []netip.Prefix) {
	if len(r.peers) == 0 {
		return slices.Clone(identity.Everything)
	}
	for i := range r.peers {
		x := &r.peers[i]
		//exhaustive:enforce
		switch x.kind {
		case PeerIPBlock, PeerAddressGroup:
			out = append(out, x.prefixes...)
		case PeerNetwork:
			out = append(out, p.networkBlocks(x)...)
		case PeerPods, PeerService, PeerDNSName, PeerNodes, PeerAPIServer, PeerNone:
		}
	}
	return out
}

func (p *placer) networkBlocks(x *peer) (out []netip.Prefix) {
	switch x.network {
	case NetworkWorld:
		return x.externalBlocks(p.view)
	case NetworkDNS:
		for _, a := range p.view.ResolversOf(p.subject) {
			out = append(out, identity.Single(a))
		}
		return out
	}
	return p.view.Networks[x.network]
}

// entries combines blocks with the ports of a rule.
func (p *placer) entries(blocks []netip.Prefix, r *rule) (out []Entry) {
	b := builder{view: p.view, subject: p.subject, dir: r.dir}
	b.blockPorts(blocks, r)
	for _, m := range b.raw {
		e := Entry{Peer: m.peer, Protocol: m.protocol}
		if m.protocol != identity.AnyProtocol {
			e.Port = m.low
			e.EndPort = m.high
		}
		out = append(out, e)
	}
	return out
}
