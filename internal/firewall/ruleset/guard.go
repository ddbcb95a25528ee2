package ruleset

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// frameFamilies are both address families in a table that sees frames.
var frameFamilies = []Family{{Netdev: true}, {V6: true, Netdev: true}}

// guardLogs limits the frames that a guard logs per second. Frames beyond the limit are still counted.
const guardLogs = 10

// guard builds the table that filters an interface independently of the rules in the namespace:
//
//	sender → pair4, pair6 → pair4_icmp …     frames that the workload sends
//	served → served4, served6                frames to the workload, recorded for their responses
//
// The table is on the host's end of the veth, where the container can neither change nor bypass it. For an interface
// without a host end it is on the netdev egress hook inside the namespace, which AF_XDP bypasses.
type guard struct {
	spec   Spec
	ifc    Interface
	inside bool // the table is in the workload's namespace
}

// guardTable returns the guard of one interface.
func guardTable(spec Spec, ifc Interface, sets []*nft.Set) *nft.Table {
	g := guard{spec: spec, ifc: ifc, inside: ifc.Host == ""}
	t := &nft.Table{
		Place:    nft.AtNode,
		Family:   GuardFamily(ifc),
		Name:     nftnames.GuardPrefix + ifc.Host,
		Counters: []string{nftnames.CounterLate, nftnames.CounterRaw, nftnames.CounterSpoofed},
	}
	if g.inside {
		t.Place = nft.InWorkload
		t.Name = nftnames.GuardPrefix + ifc.Name
	}
	chains := g.chains()
	t.Shared = chains
	t.Chains = slices.Clone(chains.list)
	if g.filters() {
		t.Sets = slices.Clone(sets)
		for _, s := range Families {
			t.Sets = append(t.Sets, s.replyAllowed(), LocalPortsSet(s.replyAllowed()), s.fragments(), s.fragmentPeers())
			if g.expectsResets() {
				t.Sets = append(t.Sets, s.refused())
			}
		}
	}
	if g.logsDNS() {
		for _, s := range Families {
			t.Sets = append(t.Sets, s.resolverSet(g.spec))
		}
	}
	t.Sets = append(t.Sets, g.foreignSets()...)
	if len(spec.Sources) > 0 {
		t.Sets = append(t.Sets, Families[0].grantedSet(spec), Families[1].grantedSet(spec))
	}
	keepUsedSets(t)
	t.Sort()
	return t
}

func (g guard) buildChains() []*nft.Chain {
	out := append(g.spoofChains(), g.senderChain())
	if !g.spec.IPv6Later {
		out = append(out, g.neighbourChain())
	}
	if g.filters() {
		out = append(out, g.policyChains()...)
		for _, s := range g.ruleFamilies() {
			out = append(out, g.errorChain(s))
		}
	}
	if g.logsDNS() {
		out = append(out, g.answerLogChain())
	}
	if g.filters() || g.logsDNS() {
		out = append(out, g.replyAllowedChain())
	}
	return g.ifc.moveHook(out)
}

// ruleFamilies returns the families that the guard has rules for.
func (g guard) ruleFamilies() []Family { return g.spec.activeFamilies(frameFamilies) }

// logsDNS reports whether the guard logs DNS responses.
func (g guard) logsDNS() bool { return g.spec.Hears() && !g.inside }

// policyChains returns the chains that evaluate policy, which do not depend on the interface.
func (g guard) policyChains() []*nft.Chain {
	shape := g.spec.shape()
	shape.atGuard = true
	return shape.chains(func() []*nft.Chain {
		out := []*nft.Chain{rawChain()}
		for _, s := range g.ruleFamilies() {
			s = s.known() // only one family reaches each of these chains
			out = append(out, g.pairChain(s), g.messageChain(s), g.quotedChain(s))
			out = append(out, g.servedChain(s), g.rememberChain(s), g.pingedChain(s))
			out = append(out, g.fallback(s, "pair"+s.Digit(), Accept()).chains()...)
			out = append(out, g.fragmentChains(s)...)
			if g.widePeersAreSingle(s) {
				out = append(out, g.anyPortChain(s))
			}
		}
		return out
	})
}

// filters reports whether the guard evaluates egress policy. In learn and alert mode, and if egress is open, it checks
// only source addresses.
func (g guard) filters() bool {
	return g.spec.Mode == policy.Enforce && Filters(g.spec, policy.Egress)
}

// hook returns the hook for the frames that the workload sends, or for those that it receives.
func (g guard) hook(sent bool) *nft.Hook {
	h := g.ifc.hook(sent)
	if g.inside {
		h.Device = g.ifc.Name
		h.Number = nft.HookIngress + nft.HookEgress - h.Number // the opposite hook
	}
	return h
}

// addrs returns the workload's addresses of one family on this interface, including link-local and shared ones.
func (g guard) addrs(v6 bool) []netip.Addr {
	var out []netip.Addr
	for _, a := range slices.Concat(g.ifc.Addrs, g.spec.Shared) {
		if a = a.Unmap().WithZone(""); a.Is6() == v6 {
			out = append(out, a)
		}
	}
	if ll := subnet.LinkLocal(g.ifc.MAC); ll.IsValid() && v6 {
		out = append(out, ll)
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// senders returns the source addresses that the workload may use on this interface, starting with the interface's own.
func (g guard) senders(v6 bool) []netip.Addr {
	out := g.addrs(v6)
	for _, a := range g.ifc.Others {
		if a = a.Unmap(); a.Is6() == v6 && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// senderChain passes only untagged frames with the workload's own source addresses.
func (g guard) senderChain() *nft.Chain {
	c := &nft.Chain{Name: "sender", Hook: g.hook(true)}
	next := Accept()
	if g.filters() {
		next = GoTo("pair4")
	}
	g.tagRules(c.Add)
	// Nearly every frame is an IP packet from the workload's address, so these short rules come first.
	for _, a := range g.senders(ipv4) {
		c.Add(g.from(a), g.ownFrame(unix.ETH_P_IP, a), next)
	}
	if g.spec.IPv6Later {
		isIPv6 := g.etherType(unix.ETH_P_IPV6)
		isIPv6.Text = cmp.Or(isIPv6.Text, "ether type ip6")
		verdict := Drop()
		if g.spec.foreignAction() == passForeign {
			verdict = Accept()
		}
		c.Add("IPv6 rules follow later", isIPv6, verdict)
	} else {
		for _, a := range g.senders(ipv6) {
			c.Add(g.from(a), g.ownFrame(unix.ETH_P_IPV6, a), GoTo("sent6"))
		}
	}
	c.Add("", g.otherMAC(), GoTo("spoof"))
	for _, a := range g.senders(ipv4) {
		c.Add("", g.etherType(unix.ETH_P_ARP), arpFrom(g.ifc.MAC, a), Accept())
	}
	g.addressingRules(c.Add)
	if !g.spec.IPv6Later {
		g.unaddressedRules(c.Add)
	}
	g.grantRules(c.Add, next)
	c.Add("", GoTo("spoof"))
	return c
}

// unaddressedRules accept the IPv6 packets that are sent before an address is assigned.
func (g guard) unaddressedRules(add addFunc) {
	s := Family{V6: true, Netdev: true}
	isIPv6 := g.etherType(unix.ETH_P_IPV6)
	unspecified := saddrIs(netip.IPv6Unspecified())
	solicitation := s.ICMPType(neighbourSolicit, neighbourSolicit)
	for _, a := range g.addrs(ipv6) {
		add("duplicate address detection", isIPv6, unspecified, solicitation, ndTarget(a), s.toMulticast(), Accept())
	}
	add("", isIPv6, unspecified, s.ICMPType(mldReport, mldReport), s.toMulticast(), Accept())
	add("", isIPv6, unspecified, s.ICMPType(mld2Report, mld2Report), s.toMulticast(), Accept())
	g.duplicateAddressRules(add, isIPv6, unspecified, solicitation, s.toMulticast())
}

// otherMAC matches frames whose sender is not the interface's own MAC.
func (g guard) otherMAC() nft.Clause {
	mac := []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 6), Unequal(g.ifc.MAC...)}
	if g.inside {
		// In the netdev family, nft recognizes Ethernet only by the input interface, and this hook has none.
		return nft.Clause{Text: hexText("@ll,48,48 !=", g.ifc.MAC), Exprs: mac}
	}
	return nft.Clause{Text: "ether saddr != " + g.ifc.MAC.String(), Exprs: append(isEthernet(), mac...)}
}

func isEthernet() []expr.Any { return []expr.Any{load(expr.MetaKeyIIFTYPE), Equal(1, 0)} }

// hexText formats the comparison of an unnamed field as nft does.
func hexText(field string, value []byte) string {
	digits := strings.TrimLeft(hex.EncodeToString(value), "0")
	return field + " 0x" + cmp.Or(digits, "0")
}

// etherType matches the EtherType in the frame itself. The kernel's protocol field would hide a VLAN tag, and a raw
// socket can set it to a different value.
func (g guard) etherType(n uint16) nft.Clause {
	typ := []expr.Any{payload(expr.PayloadBaseLLHeader, 12, 2), equal16(n)}
	if g.inside {
		return nft.Clause{
			Text:  fmt.Sprintf("@ll,96,16 %#x", n),
			Exprs: append(typ, load(expr.MetaKeyPROTOCOL), equal16(n)),
		}
	}
	return nft.Clause{Text: "", Exprs: append(isEthernet(), typ...)}
}

// from returns a rule comment that shows the address in readable form, for the cases in which ownFrame prints it in
// hexadecimal.
func (g guard) from(a netip.Addr) string {
	if g.inside || g.ifc.Detour == ToBridge {
		return ""
	}
	return "from " + a.String()
}

// ownFrame matches frames with the interface's source MAC, the EtherType n and the source address a. The MAC and the
// EtherType are adjacent, so one load reads both. See also etherType.
func (g guard) ownFrame(n uint16, a netip.Addr) nft.Clause {
	want := append(slices.Clone([]byte(g.ifc.MAC)), byte(n>>8), byte(n))
	c := nft.Clause{
		Text:  hexText("@ll,48,64", want),
		Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 8), Equal(want...)},
	}
	from := saddrIs(a)
	if g.ifc.Detour == ToBridge {
		// In the bridge family, nft knows the Ethernet header and omits the implied type.
		return nft.Clause{Text: "ether saddr " + g.ifc.MAC.String() + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
	}
	if g.inside {
		// A raw socket can declare one protocol to the kernel and write another into the frame.
		c.Exprs = append(c.Exprs, load(expr.MetaKeyPROTOCOL), equal16(n))
	} else {
		// Without a separate match of the protocol, nft prints the address by its offset; see [Family.known].
		s := Family{V6: a.Is6()}
		from.Text = hexText(s.known().SrcAddr().Text, a.AsSlice())
	}
	return nft.Clause{Text: c.Text + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
}

// saddrIs matches one source address. The family must have been matched before.
func saddrIs(a netip.Addr) nft.Clause {
	saddr := Family{V6: !a.Is4()}.SrcAddr()
	return nft.Clause{Text: saddr.Text + " " + a.String(), Exprs: []expr.Any{saddr.Load(1), Equal(a.AsSlice()...)}}
}

// arpFrom matches ARP for IPv4 on Ethernet (RFC 826) whose sender is the workload.
func arpFrom(mac net.HardwareAddr, a netip.Addr) nft.Clause {
	at := func(offset, length uint32) expr.Any { return payload(expr.PayloadBaseNetworkHeader, offset, length) }
	return nft.Clause{
		Text: "arp htype 1 arp ptype ip arp hlen 6 arp plen 4 arp saddr ether " + mac.String() + " arp saddr ip " + a.String(),
		Exprs: []expr.Any{
			at(0, 2), Equal(0, 1), // htype
			at(2, 2), Equal(8, 0), // ptype
			at(4, 1), Equal(6), // hlen
			at(5, 1), Equal(4), // plen
			at(8, 6), Equal(mac...), // saddr ether
			at(14, 4), Equal(a.AsSlice()...), // saddr ip
		},
	}
}

// rawChain returns the chain that logs and drops the frames that bypassed the rules in the namespace. TCP resets are
// counted but not logged, because the kernel sends them in response to stray segments.
func rawChain() *nft.Chain {
	c := &nft.Chain{Name: "raw"}
	renewalRules(c.Add)
	c.Add("group membership", frameFamilies[0].igmp(), notQuery(), Accept())
	c.Add("", TCPReset(), Count(nftnames.CounterLate), Drop())
	c.Add("", Count(nftnames.CounterRaw), AtMost(guardLogs), LogTo(nftnames.PrefixRaw))
	c.Add("", Drop())
	return c
}

// GuardHook returns the netdev hook at which the guard of an interface sees the frames that are sent, or received.
func GuardHook(ifc Interface, sent bool) *nft.Hook {
	return guard{ifc: ifc, inside: ifc.Host == ""}.hook(sent)
}
