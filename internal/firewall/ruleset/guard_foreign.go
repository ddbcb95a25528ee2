package ruleset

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

// A frame is foreign if its source address or MAC is not the workload's, if it is neither IP nor ARP, or if only a
// router may send it. In learn and alert mode, the guard passes a foreign frame unless it could reach or impersonate an
// enforcing workload:
//
//	sender → spoof → spoof_arp, spoof4, spoof6 → forged     logged and dropped
//	                                           → foreign    logged and passed

// Protected describes the enforcing workloads, which foreign frames may neither reach nor impersonate. If
// Addrs and MACs are empty, every frame passes. Addresses are unmapped and have no zone.
type Protected struct {
	Addrs []netip.Addr       // addresses of enforcing workloads, and of the Services in front of them
	MACs  []net.HardwareAddr // MAC addresses of enforcing workloads on this node
	// Nodes are the addresses of the nodes. They forward node ports and host ports to any workload, so a foreign frame
	// to them passes only if it continues a TCP connection.
	Nodes []netip.Addr
	// Neighbours are addresses that a foreign frame may not claim by ARP or neighbor discovery, because that would
	// divert the traffic that enforcing workloads send to them. The same applies to Addrs and Nodes.
	Neighbours []netip.Addr
}

// Equal reports whether both have the same lists. Either may be nil.
func (p *Protected) Equal(o *Protected) bool {
	if p == o {
		return true
	}
	if p == nil || o == nil {
		return false
	}
	return slices.Equal(p.Addrs, o.Addrs) &&
		slices.Equal(p.Nodes, o.Nodes) &&
		slices.Equal(p.Neighbours, o.Neighbours) &&
		slices.EqualFunc(p.MACs, o.MACs, func(a, b net.HardwareAddr) bool { return bytes.Equal(a, b) })
}

// foreignAction is how a guard treats foreign frames.
type foreignAction uint8

const (
	dropForeign   foreignAction = iota // drop all of them
	filterForeign                      // drop those that could reach or impersonate an enforcing workload
	passForeign                        // pass all of them, because no workload is enforcing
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

// foreignPairs is the size of the set that remembers which address pairs were logged. If it is full, the frames of
// further pairs still pass, but they are logged repeatedly, up to the log's rate limit.
const foreignPairs = 1024

// spoofChains returns the chains that filter foreign frames, starting with the chain "spoof".
func (g guard) spoofChains() []*nft.Chain {
	switch g.spec.foreignAction() {
	case dropForeign:
		return []*nft.Chain{forgedChain("spoof")}
	case passForeign:
		return []*nft.Chain{g.foreignChain("spoof")}
	}
	c := &nft.Chain{Name: "spoof"}
	c.Add("from an enforcing workload", macKey(sourceMAC).In("protected_macs"), GoTo("forged"))
	c.Add("to an enforcing workload", macKey(destinationMAC).In("protected_macs"), GoTo("forged"))
	c.Add("", g.carries(unix.ETH_P_ARP, "arp"), GoTo("spoof_arp"))
	c.Add("", g.carries(unix.ETH_P_IP, "ip"), GoTo("spoof4"))
	c.Add("", g.carries(unix.ETH_P_IPV6, "ip6"), GoTo("spoof6"))
	if g.inside {
		c.Add("the type cannot be trusted", GoTo("forged"))
	} else {
		c.Add("a second tag hides the addresses", g.carries(unix.ETH_P_8021Q, "8021q"), GoTo("forged"))
		c.Add("a second tag hides the addresses", g.carries(unix.ETH_P_8021AD, "8021ad"), GoTo("forged"))
		passUnicast(c)
	}
	return []*nft.Chain{c, spoofARPChain(), spoof4Chain(), spoof6Chain(), forgedChain("forged"), g.foreignChain("foreign")}
}

func forgedChain(name string) *nft.Chain {
	c := &nft.Chain{Name: name}
	c.Add("", Count(nftnames.CounterSpoofed), AtMost(guardLogs), LogTo(nftnames.PrefixSpoof))
	c.Add("", Drop())
	return c
}

// foreignChain passes every frame, and logs each pair of addresses once a minute.
func (g guard) foreignChain(name string) *nft.Chain {
	c := &nft.Chain{Name: name}
	for _, s := range g.ruleFamilies() {
		c.Add("", s.addrPair().In("foreign"+s.Digit()), Accept())
		c.Add("", s.IsFamily(), AtMost(guardLogs), LogTo(nftnames.PrefixForeign), s.addrPair().addTo("foreign"+s.Digit(), 0))
		c.Add("", s.IsFamily(), Accept())
	}
	c.Add("", AtMost(guardLogs), LogTo(nftnames.PrefixForeign))
	c.Add("", Accept())
	return c
}

func spoofARPChain() *nft.Chain {
	c := &nft.Chain{Name: "spoof_arp"}
	s := Family{}.known()
	sender := s.Key(rawField("nh", 14, 4))
	target := s.Key(rawField("nh", 24, 4))
	for _, set := range []string{"protected4", "neighbours4"} {
		c.Add("forged ARP sender", sender.In(set), GoTo("forged"))
	}
	c.Add("protected ARP target", target.In("protected4"), GoTo("forged"))
	c.Add("", GoTo("foreign"))
	return c
}

func spoof4Chain() *nft.Chain {
	c := &nft.Chain{Name: "spoof4"}
	s := frameFamilies[0]
	s.dropProtected(c)
	c.Add("", s.igmp(), notQuery(), GoTo("foreign"))
	c.Add("IP options can change the route", s.known().Key(rawField("nh", 0, 1)).IsNot("0x45", []byte{0x45}), GoTo("forged"))
	s.dropToNodes(c)
	passUnicast(c)
	return c
}

func spoof6Chain() *nft.Chain {
	c := &nft.Chain{Name: "spoof6"}
	s := frameFamilies[1]
	s.dropProtected(c)
	c.Add("", routingHeader(), GoTo("forged"))
	// A later fragment has no type: its data must not be taken for neighbour discovery.
	c.Add("", s.laterFragment(), toGroupMAC(), GoTo("forged"))
	discovery := s.ICMPType(neighbourSolicit, neighbourAdvert)
	c.Add("", discovery, ndTargetKey().In("protected6"), GoTo("forged"))
	c.Add("", discovery, s.Key(s.SrcAddr()).In("neighbours6"), GoTo("forged"))
	c.Add("", s.ICMPType(neighbourAdvert, neighbourAdvert), ndTargetKey().In("neighbours6"), GoTo("forged"))
	for _, types := range []nft.Clause{discovery, s.ICMPType(mldReport, mldDone), s.ICMPType(mld2Report, mld2Report)} {
		c.Add("", types, GoTo("foreign"))
	}
	c.Add("", s.ICMPType(routerSolicit, redirectMessage), GoTo("forged"))
	s.dropToNodes(c)
	passUnicast(c)
	return c
}

func (s Family) dropProtected(c *nft.Chain) {
	c.Add("", s.Key(s.SrcAddr()).In("protected"+s.Digit()), GoTo("forged"))
	c.Add("", s.Key(s.DstAddr()).In("protected"+s.Digit()), GoTo("forged"))
}

func (s Family) dropToNodes(c *nft.Chain) {
	toNode := s.Key(s.DstAddr()).In("nodes" + s.Digit())
	c.Add("", toNode, TCPLater(), GoTo("foreign"))
	c.Add("", toNode, GoTo("forged"))
}

// passUnicast adds the final rules of a chain, which pass only unicast frames. Multicast and broadcast frames would
// reach every workload on the link.
func passUnicast(c *nft.Chain) {
	c.Add("multicast or broadcast", toGroupMAC(), GoTo("forged"))
	c.Add("", GoTo("foreign"))
}

// duplicateAddressRules handle IPv6 duplicate address detection for an address that is not known to be the workload's.
// The kernel probes an autoconfigured address before the daemon can learn of it, so nothing is logged. Dropping a probe
// is harmless: without a response, the address is considered free.
func (g guard) duplicateAddressRules(add addFunc, probe ...nft.Clause) {
	if g.spec.foreignAction() == passForeign {
		add("", append(probe, Accept())...)
		return
	}
	add("", append(probe, Count(nftnames.CounterSpoofed), Drop())...)
}

// foreignSets returns the sets that spoofChains use.
func (g guard) foreignSets() (out []*nft.Set) {
	action := g.spec.foreignAction()
	p := g.spec.Protected
	if action == dropForeign {
		return nil
	}
	for _, s := range Families {
		out = append(out, &nft.Set{
			Name:    "foreign" + s.Digit(),
			Key:     nft.Key{s.AddrPart(), s.AddrPart()},
			Dynamic: true,
			Size:    foreignPairs,
			Timeout: nftnames.SeenTime,
			Comment: "source . destination: logged",
		})
	}
	if action == passForeign {
		return out
	}
	for _, s := range Families {
		// Omit the workload's own addresses: a protected workload on a separate network may have the same ones.
		own := g.senders(s.V6)
		out = append(out,
			s.addrSet("protected", p.Addrs, own),
			s.addrSet("nodes", p.Nodes, nil),
			s.addrSet("neighbours", slices.Concat(p.Neighbours, p.Nodes), own))
	}
	var macs KeyBuilder
	for _, mac := range p.MACs {
		if len(mac) == 6 && !bytes.Equal(mac, g.ifc.MAC) { // ipvlan interfaces share a MAC
			macs.Buf = append(macs.Buf, mac...)
			macs.Done()
		}
	}
	return append(out, &nft.Set{Name: "protected_macs", Key: nft.Key{nft.EtherAddr}, Members: macs.Keys(false)})
}

// carries matches the protocol of a frame's payload. On the node that is the protocol after one VLAN tag.
func (g guard) carries(protocol uint16, name string) nft.Clause {
	c := nft.Clause{Text: "meta protocol " + name, Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), equal16(protocol)}}
	if g.inside {
		typ := g.etherType(protocol)
		return nft.Clause{Text: typ.Text + " " + c.Text, Exprs: typ.Exprs}
	}
	return c
}

// rawField is a field that nft prints by its position.
func rawField(header string, offset, length int) Field {
	bases := map[string]expr.PayloadBase{
		"ll": expr.PayloadBaseLLHeader,
		"nh": expr.PayloadBaseNetworkHeader,
		"th": expr.PayloadBaseTransportHeader,
	}
	return packetField(bits(header, offset, length), bases[header], offset, length)
}

// Offsets in the Ethernet header, for macKey.
const (
	destinationMAC = 0
	sourceMAC      = 6
)

func macKey(offset int) Lookup { return Family{}.known().Key(rawField("ll", offset, 6)) }

func ndTargetKey() Lookup { return Family{}.known().Key(rawField("th", 8, 16)) }

// toGroupMAC matches frames to a multicast or broadcast MAC address.
func toGroupMAC() nft.Clause {
	return nft.Clause{
		Text:  "@ll,0,8 & 0x1 == 0x1",
		Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 0, 1), Mask(1), Equal(1)},
	}
}
