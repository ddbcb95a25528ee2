package firewall

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A frame is foreign if its source address or MAC is not the workload's, if it is neither IP nor ARP, or if
// only a router may send it. The guard of a workload that does not enforce passes it unless it concerns a
// workload that does:
//
//	sender → spoof → spoof_arp, spoof4, spoof6 → forged     logged and dropped
//	                                           → foreign    logged and passed

// Protected describes the enforcing workloads, which foreign frames may neither reach nor impersonate. If
// Addrs and MACs are empty, every frame passes. Addresses are unmapped and have no zone.
type Protected struct {
	Addrs []netip.Addr       // of enforcing workloads, and of the Services in front of them
	MACs  []net.HardwareAddr // of enforcing workloads on this node
	// Nodes forward node ports and host ports to any workload, so foreign frames may only continue TCP
	// connections with these addresses.
	Nodes []netip.Addr
	// Neighbours may not be claimed by ARP or neighbour discovery, which would divert the traffic that
	// enforcing workloads send to them. The same applies to Addrs and Nodes.
	Neighbours []netip.Addr
}

// Equal reports whether both have the same lists. Either may be nil.
func (p *Protected) Equal(o *Protected) bool {
	if p == o || p == nil || o == nil {
		return p == o
	}
	return slices.Equal(p.Addrs, o.Addrs) && slices.Equal(p.Nodes, o.Nodes) && slices.Equal(p.Neighbours, o.Neighbours) &&
		slices.EqualFunc(p.MACs, o.MACs, func(a, b net.HardwareAddr) bool { return bytes.Equal(a, b) })
}

// foreignAction is how a guard treats foreign frames.
type foreignAction uint8

const (
	dropForeign foreignAction = iota
	filterForeign
	passForeign
)

func (spec Spec) foreignAction() foreignAction {
	switch p := spec.Protected; {
	case p == nil || spec.Mode == policy.Enforce:
		return dropForeign
	case len(p.Addrs)+len(p.MACs) > 0:
		return filterForeign
	}
	return passForeign
}

// foreignPairs limits the address pairs whose logging is deduplicated. Other pairs pass too, and compete for
// the log's rate limit.
const foreignPairs = 1024

// spoofChains decide on foreign frames, starting at the chain "spoof".
func (g guard) spoofChains() []*Chain {
	switch g.spec.foreignAction() {
	case dropForeign:
		return []*Chain{forgedChain("spoof")}
	case passForeign:
		return []*Chain{g.foreignChain("spoof")}
	}
	c := &Chain{Name: "spoof"}
	c.Add("from an enforcing workload", macKey(6).in("protected_macs"), goTo("forged"))
	c.Add("to an enforcing workload", macKey(0).in("protected_macs"), goTo("forged"))
	c.Add("", g.carries(unix.ETH_P_ARP, "arp"), goTo("spoof_arp"))
	c.Add("", g.carries(unix.ETH_P_IP, "ip"), goTo("spoof4"))
	c.Add("", g.carries(unix.ETH_P_IPV6, "ip6"), goTo("spoof6"))
	if g.inside {
		c.Add("the type cannot be trusted", goTo("forged"))
	} else {
		c.Add("a second tag hides the addresses", g.carries(unix.ETH_P_8021Q, "8021q"), goTo("forged"))
		c.Add("a second tag hides the addresses", g.carries(unix.ETH_P_8021AD, "8021ad"), goTo("forged"))
		passUnicast(c)
	}
	return []*Chain{c, spoofARPChain(), spoof4Chain(), spoof6Chain(), forgedChain("forged"), g.foreignChain("foreign")}
}

func forgedChain(name string) *Chain {
	c := &Chain{Name: name}
	c.Add("", count(CounterSpoofed), atMost(guardLogs), logTo(PrefixSpoof))
	c.Add("", drop())
	return c
}

// foreignChain passes every frame, and logs each pair of addresses once a minute.
func (g guard) foreignChain(name string) *Chain {
	c := &Chain{Name: name}
	for _, s := range g.ruleFamilies() {
		c.Add("", s.addrPair().in("foreign"+s.digit()), accept())
		c.Add("", s.isFamily(), atMost(guardLogs), logTo(nftnames.PrefixForeign), s.addrPair().addTo("foreign"+s.digit(), 0))
		c.Add("", s.isFamily(), accept())
	}
	c.Add("", atMost(guardLogs), logTo(nftnames.PrefixForeign))
	c.Add("", accept())
	return c
}

func spoofARPChain() *Chain {
	c, s := &Chain{Name: "spoof_arp"}, ruleFamily{}.known()
	sender, target := s.key(rawField("nh", 14, 4)), s.key(rawField("nh", 24, 4))
	for _, set := range []string{"protected4", "neighbours4"} {
		c.Add("sender", sender.in(set), goTo("forged"))
	}
	c.Add("target", target.in("protected4"), goTo("forged"))
	c.Add("", goTo("foreign"))
	return c
}

func spoof4Chain() *Chain {
	c, s := &Chain{Name: "spoof4"}, frameFamilies[0]
	s.dropProtected(c)
	c.Add("", s.igmp(), notQuery(), goTo("foreign"))
	c.Add("options can route it elsewhere", s.known().key(rawField("nh", 0, 1)).isNot("0x45", []byte{0x45}), goTo("forged"))
	s.dropToNodes(c)
	passUnicast(c)
	return c
}

func spoof6Chain() *Chain {
	c, s := &Chain{Name: "spoof6"}, frameFamilies[1]
	s.dropProtected(c)
	c.Add("", routingHeader(), goTo("forged"))
	// A later fragment has no type: its data must not be taken for neighbour discovery.
	c.Add("", s.laterFragment(), toGroupMAC(), goTo("forged"))
	discovery := s.icmpType(neighbourAsk, neighbourAdvert)
	c.Add("", discovery, ndTargetKey().in("protected6"), goTo("forged"))
	c.Add("", discovery, s.key(s.addr(true)).in("neighbours6"), goTo("forged"))
	c.Add("", s.icmpType(neighbourAdvert, neighbourAdvert), ndTargetKey().in("neighbours6"), goTo("forged"))
	for _, types := range []nft.Clause{discovery, s.icmpType(mldReport, mldDone), s.icmpType(mld2Report, mld2Report)} {
		c.Add("", types, goTo("foreign"))
	}
	c.Add("", s.icmpType(routerSolicit, redirectMessage), goTo("forged"))
	s.dropToNodes(c)
	passUnicast(c)
	return c
}

func (s ruleFamily) dropProtected(c *Chain) {
	c.Add("", s.key(s.addr(true)).in("protected"+s.digit()), goTo("forged"))
	c.Add("", s.key(s.addr(false)).in("protected"+s.digit()), goTo("forged"))
}

func (s ruleFamily) dropToNodes(c *Chain) {
	toNode := s.key(s.addr(false)).in("nodes" + s.digit())
	c.Add("", toNode, tcpLater(), goTo("foreign"))
	c.Add("", toNode, goTo("forged"))
}

// passUnicast ends a chain. Multicast and broadcast frames reach every workload on the link.
func passUnicast(c *Chain) {
	c.Add("multicast or broadcast", toGroupMAC(), goTo("forged"))
	c.Add("", goTo("foreign"))
}

// duplicateAddressRules decide on duplicate address detection for an address that is not the workload's. The
// kernel probes an address that it forms before the daemon can know it, so nothing is logged. A dropped probe
// does no harm: without a response the address counts as free.
func (g guard) duplicateAddressRules(add func(string, ...nft.Clause), probe ...nft.Clause) {
	if g.spec.foreignAction() == passForeign {
		add("", append(probe, accept())...)
		return
	}
	add("", append(probe, count(CounterSpoofed), drop())...)
}

// foreignSets returns the sets that spoofChains use.
func (g guard) foreignSets() (out []*Set) {
	action, p := g.spec.foreignAction(), g.spec.Protected
	if action == dropForeign {
		return nil
	}
	for _, s := range families {
		out = append(out, &Set{Name: "foreign" + s.digit(), Key: Key{s.addrPart(), s.addrPart()}, Dynamic: true,
			Size: foreignPairs, Timeout: nftnames.SeenTime, Comment: "source . destination: logged"})
	}
	if action == passForeign {
		return out
	}
	for _, s := range families {
		own := g.senders(s.v6) // an isolated network may use the same addresses
		out = append(out, s.addrSet("protected", p.Addrs, own), s.addrSet("nodes", p.Nodes, nil),
			s.addrSet("neighbours", slices.Concat(p.Neighbours, p.Nodes), own))
	}
	var macs packing
	for _, mac := range p.MACs {
		if len(mac) == 6 && !bytes.Equal(mac, g.ifc.MAC) { // ipvlan interfaces share one
			macs.buf = append(macs.buf, mac...)
			macs.done()
		}
	}
	return append(out, &Set{Name: "protected_macs", Key: Key{nft.EtherAddr}, Members: macs.keys(false)})
}

// carries matches the protocol of a frame's payload. On the node that is the protocol after one VLAN tag.
func (g guard) carries(protocol uint16, name string) nft.Clause {
	c := nft.Clause{Text: "meta protocol " + name, Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), equal(byte(protocol>>8), byte(protocol))}}
	if g.inside {
		typ := g.etherType(protocol)
		return nft.Clause{Text: typ.Text + " " + c.Text, Exprs: typ.Exprs}
	}
	return c
}

// rawField is a field that nft prints by its position.
func rawField(header string, offset, length int) field {
	bases := map[string]expr.PayloadBase{"ll": expr.PayloadBaseLLHeader, "nh": expr.PayloadBaseNetworkHeader, "th": expr.PayloadBaseTransportHeader}
	return packetField(bits(header, offset, length), bases[header], offset, length)
}

func macKey(offset int) key { return ruleFamily{}.known().key(rawField("ll", offset, 6)) }

func ndTargetKey() key { return ruleFamily{}.known().key(rawField("th", 8, 16)) }

func toGroupMAC() nft.Clause {
	return nft.Clause{Text: "@ll,0,8 & 0x1 == 0x1", Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 0, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{1}, Xor: []byte{0}}, equal(1)}}
}
