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

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// frameFamilies are both address families, as frames.
var frameFamilies = []Family{{Netdev: true}, {V6: true, Netdev: true}}

// guardLogs bounds what a guard tells, in frames a second; all are counted.
const guardLogs = 10

// guard builds the table that stands outside of a workload's rules:
//
//	sender → pair4, pair6 → pair4_icmp …     frames that the workload sends
//	served → served4, served6                frames to the workload, remembered for the answers
//
// It is on the host's end of the veth, where nothing in the namespace can reach or go around it. An
// interface without a host's end has it inside, on netdev egress: AF_XDP goes around that one.
type guard struct {
	spec   Spec
	ifc    Interface
	inside bool
}

// guardTable makes the guard of one interface.
func guardTable(spec Spec, ifc Interface, sets []*nft.Set) *nft.Table {
	g := guard{spec, ifc, ifc.Host == ""}
	t := &nft.Table{Place: nft.AtNode, Family: GuardFamily(ifc), Name: nftnames.GuardPrefix + ifc.Host,
		Counters: []string{nftnames.CounterLate, nftnames.CounterRaw, nftnames.CounterSpoofed}}
	if g.inside {
		t.Place, t.Name = nft.InWorkload, nftnames.GuardPrefix+ifc.Name
	}
	chains := g.chains()
	t.Shared, t.Chains = chains, slices.Clone(chains.list)
	if g.judges() {
		t.Sets = slices.Clone(sets)
		for _, s := range Families {
			t.Sets = append(t.Sets, s.replyAllowed(), LocalPortsSet(s.replyAllowed()), s.fragments(), s.fragmentPeers())
			if g.expectsResets() {
				t.Sets = append(t.Sets, s.refused())
			}
		}
	}
	if g.hears() {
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
	if g.judges() {
		out = append(out, g.judgeChains()...)
		for _, s := range g.ruleFamilies() {
			out = append(out, g.errorChain(s))
		}
	}
	if g.hears() {
		out = append(out, g.answerLogChain())
	}
	if g.judges() || g.hears() {
		out = append(out, g.replyAllowedChain())
	}
	return g.ifc.moveHook(out)
}

// ruleFamilies are the families that it judges.
func (g guard) ruleFamilies() []Family { return g.spec.judged(frameFamilies) }

// hears says that the guard tells of DNS answers.
func (g guard) hears() bool { return g.spec.Hears() && !g.inside }

// judgeChains are the chains that are the same for every interface.
func (g guard) judgeChains() []*nft.Chain {
	shape := g.spec.shape()
	shape.atGuard = true
	return shape.chains(func() []*nft.Chain {
		out := []*nft.Chain{rawChain()}
		for _, s := range g.ruleFamilies() {
			s = s.known() // each of these chains is reached by one family alone
			out = append(out, g.pairChain(s), g.messageChain(s), g.quotedChain(s), g.callersChain(s), g.rememberChain(s), g.pingedChain(s))
			out = append(out, g.fallback(s, "pair"+s.Digit(), Accept()).chains()...)
			out = append(out, g.fragmentChains(s)...)
			if g.onlyHostsAnyPort(s) {
				out = append(out, g.anyPortChain(s))
			}
		}
		return out
	})
}

// judges says whether frames are held against entries. In learn and alert mode, and where egress is
// open, only the sender is checked.
func (g guard) judges() bool {
	return g.spec.Mode == policy.Enforce && Filters(g.spec, policy.Egress)
}

// device is the interface that the guard's chains hang on, and the hook for what the workload sends.
func (g guard) hook(sent bool) *nft.Hook {
	h := g.ifc.hook(sent)
	if g.inside {
		h.Device = g.ifc.Name
		h.Number = nft.HookIngress + nft.HookEgress - h.Number
	}
	return h
}

// addrs are the workload's own addresses of one family on this interface, link-local and shared ones included.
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

// senders are the addresses from which the workload may send on this interface, its own first.
func (g guard) senders(v6 bool) []netip.Addr {
	out := g.addrs(v6)
	for _, a := range g.ifc.Others {
		if a = a.Unmap(); a.Is6() == v6 && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// senderChain lets only frames through that carry the workload's own addresses, and no VLAN tag.
func (g guard) senderChain() *nft.Chain {
	c := &nft.Chain{Name: "sender", Hook: g.hook(true)}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	next := Accept()
	if g.judges() {
		next = GoTo("pair4")
	}
	g.tagRules(add)
	// Nearly every frame is IP from an address of its own, so that is asked first, in few words.
	for _, a := range g.senders(false) {
		add(g.from(a), g.ownFrame(0x0800, a), next)
	}
	if g.spec.IPv6Later {
		ipv6 := g.etherType(0x86dd)
		ipv6.Text = cmp.Or(ipv6.Text, "ether type ip6")
		verdict := Drop()
		if g.spec.foreignAction() == passForeign {
			verdict = Accept()
		}
		add("IPv6 is judged later", ipv6, verdict)
	} else {
		for _, a := range g.senders(true) {
			add(g.from(a), g.ownFrame(0x86dd, a), GoTo("sent6"))
		}
	}
	add("", g.otherMAC(), GoTo("spoof"))
	for _, a := range g.senders(false) {
		add("", g.etherType(0x0806), arpFrom(g.ifc.MAC, a), Accept())
	}
	g.addressingRules(add)
	if !g.spec.IPv6Later {
		g.unaddressedRules(add)
	}
	g.grantRules(add, next)
	add("", GoTo("spoof"))
	return c
}

// unaddressedRules let through what is sent over IPv6 before there is an address.
func (g guard) unaddressedRules(add func(string, ...nft.Clause)) {
	s, nobody := Family{V6: true, Netdev: true}, saddrIs(netip.IPv6Unspecified())
	for _, a := range g.addrs(true) {
		add("is the address free?", g.etherType(0x86dd), nobody, s.ICMPType(neighbourAsk, neighbourAsk), ndTarget(a), s.toMulticast(), Accept())
	}
	add("", g.etherType(0x86dd), nobody, s.ICMPType(mldReport, mldReport), s.toMulticast(), Accept())
	add("", g.etherType(0x86dd), nobody, s.ICMPType(mld2Report, mld2Report), s.toMulticast(), Accept())
	g.duplicateAddressRules(add, g.etherType(0x86dd), nobody, s.ICMPType(neighbourAsk, neighbourAsk), s.toMulticast())
}

// otherMAC matches frames whose sender is not the interface's own MAC.
func (g guard) otherMAC() nft.Clause {
	mac := []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 6), Unequal(g.ifc.MAC...)}
	if g.inside {
		// nft knows Ethernet on netdev only by the interface a frame came in by, and here is none.
		return nft.Clause{Text: fmt.Sprintf("@ll,48,48 != %#x", hexNumber(g.ifc.MAC)), Exprs: mac}
	}
	return nft.Clause{Text: "ether saddr != " + g.ifc.MAC.String(), Exprs: append(isEthernet(), mac...)}
}

func isEthernet() []expr.Any { return []expr.Any{load(expr.MetaKeyIIFTYPE), Equal(1, 0)} }

// hexText is how nft prints a field without a name that has a value.
func hexText(field string, value []byte) string {
	return field + " 0x" + strings.TrimLeft(hex.EncodeToString(value), "0")
}

func hexNumber(number []byte) uint64 {
	var n uint64
	for _, b := range number {
		n = n<<8 | uint64(b)
	}
	return n
}

// etherType matches the frame's own type. That is what stands in the frame, where a VLAN tag cannot
// be overlooked and a sender inside cannot say one thing and send another.
func (g guard) etherType(n uint16) nft.Clause {
	typ := []expr.Any{payload(expr.PayloadBaseLLHeader, 12, 2), Equal(byte(n>>8), byte(n))}
	if g.inside {
		return nft.Clause{Text: fmt.Sprintf("@ll,96,16 %#x", n),
			Exprs: append(typ, load(expr.MetaKeyPROTOCOL), Equal(byte(n>>8), byte(n)))}
	}
	return nft.Clause{Text: "", Exprs: append(isEthernet(), typ...)}
}

// from says in a comment what ownFrame compares by its place.
func (g guard) from(a netip.Addr) string {
	if g.inside || g.ifc.Detour == ToBridge {
		return ""
	}
	return "from " + a.String()
}

// ownFrame matches frames of a type with the interface's own MAC, which stand side by side and are one load,
// and with a source address. See etherType for what the type is.
func (g guard) ownFrame(n uint16, a netip.Addr) nft.Clause {
	want := append(slices.Clone([]byte(g.ifc.MAC)), byte(n>>8), byte(n))
	c := nft.Clause{Text: fmt.Sprintf("@ll,48,64 %#x", hexNumber(want)), Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 8), Equal(want...)}}
	from := saddrIs(a)
	if g.ifc.Detour == ToBridge {
		// There nft knows Ethernet, and takes the type for a word that need not be said.
		return nft.Clause{Text: "ether saddr " + g.ifc.MAC.String() + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
	}
	if g.inside {
		// A sender inside can say one type to the kernel and write another.
		c.Exprs = append(c.Exprs, load(expr.MetaKeyPROTOCOL), Equal(byte(n>>8), byte(n)))
	} else {
		// Without the type in a rule of its own nft does not know that these are addresses, see [Family.known].
		s := Family{V6: a.Is6()}
		from.Text = hexText(s.known().Addr(true).Text, a.AsSlice())
	}
	return nft.Clause{Text: c.Text + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
}

// saddrIs matches one source address; its family was matched before.
func saddrIs(a netip.Addr) nft.Clause {
	if a.Is4() {
		return nft.Clause{Text: "ip saddr " + a.String(), Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 12, 4), Equal(a.AsSlice()...)}}
	}
	return nft.Clause{Text: "ip6 saddr " + a.String(), Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 8, 16), Equal(a.AsSlice()...)}}
}

// arpFrom matches ARP for IPv4 on Ethernet (RFC 826) whose sender is the workload.
func arpFrom(mac net.HardwareAddr, a netip.Addr) nft.Clause {
	at := func(offset, length uint32) expr.Any { return payload(expr.PayloadBaseNetworkHeader, offset, length) }
	return nft.Clause{Text: "arp htype 1 arp ptype ip arp hlen 6 arp plen 4 arp saddr ether " + mac.String() + " arp saddr ip " + a.String(),
		Exprs: []expr.Any{at(0, 2), Equal(0, 1), at(2, 2), Equal(8, 0), at(4, 1), Equal(6), at(5, 1), Equal(4),
			at(8, 6), Equal(mac...), at(14, 4), Equal(a.AsSlice()...)}}
}

// rawChain is where frames end that the namespace's own rules never let out. The kernel answers
// stray segments with resets by itself: that is nobody's doing.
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
