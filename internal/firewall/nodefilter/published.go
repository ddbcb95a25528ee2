package nodefilter

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A proxy such as docker-proxy accepts a connection on the node and opens its own to the workload, which then sees the
// node as its client. The client's connection to the proxy is therefore filtered at the node's input hook. The client may
// use an address family that the workload lacks, so the elements are keyed by the node's port and not by the workload.

// Port is a port of the node that is forwarded to a workload.
type Port struct {
	Host     netip.AddrPort // an unspecified address stands for all addresses of its family
	Protocol identity.Protocol
	Port     uint16 // the port in the workload
}

// slot identifies a published port by address family, protocol and number.
type slot struct {
	v6       bool
	protocol identity.Protocol
	port     uint16
}

func (p Port) slot() slot {
	return slot{identity.Normal(p.Host.Addr()).Is6(), p.Protocol, p.Host.Port()}
}

// slotOf returns the port in the key of an element.
func slotOf(s *nft.Set, e nft.Element) slot {
	protocolAndPort := []byte(e.Key[s.Key[0].Padded():])
	return slot{
		v6:       s.Key[0] == nft.IPv6Addr,
		protocol: identity.Protocol(protocolAndPort[0]),
		port:     binary.BigEndian.Uint16(protocolAndPort[4:]),
	}
}

// addrs returns the node's addresses on which the port is published.
func (p Port) addrs() netipx.IPRange {
	switch a := identity.Normal(p.Host.Addr()); {
	case !a.IsUnspecified():
		return netipx.IPRangeFrom(a, a)
	case a.Is6():
		return netipx.RangeOfPrefix(netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	}
	return netipx.RangeOfPrefix(netip.PrefixFrom(netip.IPv4Unspecified(), 0))
}

// binding is a published port with its workload.
type binding struct {
	Port
	w     *workload
	addrs netipx.IPRange
}

// bindings returns the published ports by slot. Those of one slot do not overlap: the newest workload wins.
func (f *Filter) bindings(wanted func(slot) bool) map[slot][]binding {
	out := map[slot][]binding{}
	for _, w := range slices.SortedFunc(maps.Values(f.workloads.byID), newestFirst) {
		for _, p := range w.ingress.Published {
			at := p.slot()
			b := binding{p, w, p.addrs()}
			overlaps := func(o binding) bool { return o.addrs.Overlaps(b.addrs) }
			if wanted(at) && b.addrs.IsValid() && !slices.ContainsFunc(out[at], overlaps) {
				out[at] = append(out[at], b)
			}
		}
	}
	return out
}

// bindingOf returns the published port that a connection to the node reached.
func (f *Filter) bindingOf(r flow.Record) (binding, bool) {
	at := slot{r.Server.Is6(), r.Protocol, r.Port}
	bindings := f.bindings(func(s slot) bool { return s == at })
	for _, b := range bindings[at] {
		if b.addrs.Contains(r.Server) {
			return b, true
		}
	}
	return binding{}, false
}

// republish recomputes the elements for the given published ports, and drops the inherited elements for those ports.
func (f *Filter) republish(lists ...[]Port) {
	slots := map[slot]bool{}
	for _, p := range slices.Concat(lists...) {
		slots[p.slot()] = true
	}
	if len(slots) == 0 {
		return
	}
	changed := func(s slot) bool { return slots[s] }
	bindings := f.bindings(changed)
	for s := range slots {
		var elements []element
		var front []element
		isKnown := true
		for _, b := range bindings[s] {
			elements = append(elements, b.elements()...)
			isKnown = isKnown && b.w.access != nil
			if b.stopsNode() {
				front = []element{frontElement(s)}
			}
		}
		if !isKnown { // the node stays closed until its access is known
			elements = append(elements, f.published.writtenIn(s, closedSet)...)
		} else {
			f.own.dropInherited(func(k ownKey) bool { return k == ownKey{slot: s} })
		}
		f.published.put(s, elements)
		f.own.put(ownKey{slot: s}, front)
	}
	f.published.dropInherited(changed)
}

// stopsNode reports whether the node's own clients may not use the port.
func (b binding) stopsNode() bool { return b.w.access != nil && b.w.access.stopsPublished(b.Port) }

func (b binding) elements() (out []element) {
	family := ruleset.Family{V6: b.addrs.From().Is6()}
	spec := b.w.ingress.Spec
	key := func(node, client netip.Addr) string {
		access := ruleset.Access{Peer: node, Proto: b.Protocol, Port: b.Host.Port()}
		return access.Element().Key + string(client.AsSlice())
	}
	add := func(set string, clients netipx.IPRange) {
		e := nft.Element{Key: key(b.addrs.From(), clients.From()), End: key(b.addrs.To(), clients.To())}
		out = append(out, element{set + family.Digit(), e})
	}
	var noClient netipx.IPRange // for the sets whose key has no client
	add(publishedSet, noClient)
	if b.stopsNode() {
		add(closedSet, noClient)
	}
	if ruleset.Rejects(spec, policy.Ingress) {
		add(rejectingPortsSet, noClient)
	}
	set := deniedClientSet
	if spec.Mode != policy.Enforce {
		set = alertedClientSet
	}
	for _, clients := range b.deniedClients() {
		if clients.From().Is6() == family.V6 {
			add(set, clients)
		}
	}
	return out
}

// deniedClients returns the addresses, of both families, that may not reach the workload's port.
func (b binding) deniedClients() []netipx.IPRange {
	in := b.w.ingress
	if !ruleset.Filters(in.Spec, policy.Ingress) {
		return nil
	}
	covering := func(entries []policy.Entry) *netipx.IPSet {
		var peers netipx.IPSetBuilder
		for _, e := range entries {
			if e.Covers(b.Protocol, b.Port.Port) {
				peers.AddPrefix(e.Peer)
			}
		}
		set, _ := peers.IPSet() // entries have valid prefixes
		return set
	}
	var denied netipx.IPSetBuilder
	side := in.Spec.Sides.Ingress
	if side.Isolated {
		denied.AddSet(covering(side.Entries.Slice()))
		denied.Complement()
	}
	denied.AddSet(covering(side.Denied.Slice()))
	// Connections of the workload to itself are exempt from the entries above, and are denied only by in.Self.
	for _, own := range in.Addrs() {
		denied.Remove(own)
	}
	denied.AddSet(covering(in.Self))
	set, _ := denied.IPSet()
	return set.Ranges()
}

// target returns an address of the workload, of the client's family if it has one.
func (b binding) target(client netip.Addr) (target netip.Addr) {
	for _, a := range b.w.ingress.Addrs() {
		if a.IsLinkLocalUnicast() {
			continue
		}
		betterFamily := target.Is6() != client.Is6() && a.Is6() == client.Is6()
		if !target.IsValid() || betterFamily {
			target = a
		}
	}
	return target
}
