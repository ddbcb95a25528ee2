package ruleset

import (
	"cmp"
	"net/netip"
	"slices"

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
			t.Sets = append(t.Sets, s.resolverSets(g.spec)...)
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
		out = append(out, g.sortingChains()...)
	}
	if g.filters() || g.logsDNS() {
		out = append(out, g.replyAllowedChain())
	}
	return g.ifc.moveHook(out)
}

// ruleFamilies returns the families that the guard has rules for.
func (g guard) ruleFamilies() []Family { return g.spec.activeFamilies(frameFamilies) }

// logsDNS reports whether the guard logs DNS responses.
func (g guard) logsDNS() bool { return g.spec.Hears() && !g.inside && !g.spec.logsInside() }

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
			if g.nonExactPeersAreSingle(s) {
				out = append(out, g.anyPortChain(s))
			}
		}
		return g.spec.prune(out)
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
		// The hooks are swapped at the workload's end: what it sends passes the egress hook.
		h.Device = g.ifc.Name
		h.Number = nft.HookIngress
		if sent {
			h.Number = nft.HookEgress
		}
	}
	return h
}

// addrs returns the workload's addresses of one family on this interface, including link-local and shared ones.
func (g guard) addrs(v6 bool) []netip.Addr {
	var out []netip.Addr
	for _, a := range slices.Concat(g.ifc.Addrs, g.spec.Shared) {
		a = a.Unmap().WithZone("")
		if a.Is6() == v6 {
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
		a = a.Unmap()
		if a.Is6() == v6 && !slices.Contains(out, a) {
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
