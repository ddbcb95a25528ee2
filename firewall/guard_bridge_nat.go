package firewall

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// With br_netfilter, the node rewrites the source address of a bridged packet after the last bridge hook. A guard in
// the bridge family therefore sees a different sender than its workload does in two cases:
//
//   - A masqueraded request, such as one from a pod to its own Service, is answered to the bridge's address.
//   - A response from a Service backend on the same bridge does not have the Service's address yet.
//
// Connection tracking could tell, but using it in the bridge family would turn it on for all bridged traffic.

// withBridgeNAT returns the tables that make up a guard, adapted to both cases if it is in the bridge family.
func (g guard) withBridgeNAT(t *Table) []*Table {
	if t.Family != FamilyBridge || len(g.ifc.Gateways) == 0 {
		return []*Table{t}
	}
	if g.judges() {
		g.allowMasqueradedReplies(t, "served", "raw")
	}
	remote := func(a netip.Addr) bool { return !a.IsLoopback() && !slices.Contains(g.ifc.Gateways, a) }
	if g.hears() && slices.ContainsFunc(g.spec.Resolvers, remote) {
		return []*Table{t, g.bridgedDNSTable()}
	}
	return []*Table{t}
}

// machineWithBridgeNAT adapts the table of a virtual machine in the same way.
func (g guard) machineWithBridgeNAT(t *Table) *Table {
	if t.Family == FamilyBridge && len(g.ifc.Gateways) > 0 {
		var hairpin Chain // the filter for masqueraded clients decides about these
		for _, a := range g.ifc.Addrs {
			etherType := uint16(unix.ETH_P_IP)
			if a.Is6() {
				etherType = unix.ETH_P_IPV6
			}
			hairpin.Add("from itself", g.ownFrame(etherType, a), accept())
		}
		prepend(t, "input", hairpin.Rules)
		g.allowMasqueradedReplies(t, "input", "output")
		g.allowBackendResponses(t)
	}
	return t
}

// allowBackendResponses matches UDP responses to requests by their two ports, if egress policy allows the sender.
func (g guard) allowBackendResponses(t *Table) {
	const pending = "pending_udp"
	t.Sets = append(t.Sets, &Set{Name: pending, Key: Key{InetService, InetService}, Dynamic: true, Size: UDPPendingSize, Timeout: answerTime})
	for _, s := range g.ruleFamilies() {
		out := chainBuilder{ruleFamily: s, spec: g.spec, dir: policy.Egress}
		ports := func(response bool) key { return s.key(port(response, "udp"), port(!response, "udp")) }
		var requests, responses Chain
		requests.Add("", udp(), out.answers("udp").notIn("served"+s.digit()), ports(false).refresh(pending, 0))
		sender := s.pairAt(true, true, "udp")
		for _, match := range append(s.wide(g.spec, policy.Egress, sender), s.exact(g.spec, policy.Egress, sender)...) {
			responses.Add("from a backend", slices.Concat([]nft.Clause{udp(), ports(true).in(pending)}, match, []nft.Clause{accept()})...)
		}
		prepend(t, out.name("_udp"), requests.Rules)
		prepend(t, "input", responses.Rules)
	}
	t.Sort()
}

// allowMasqueradedReplies lets the workload reply to the bridge's addresses from ports that received a request.
// in and out name the chains for packets to and from the workload.
func (g guard) allowMasqueradedReplies(t *Table, in, out string) {
	const tcpPorts, udpPorts, allPorts = "requested_tcp", "requested_udp", 1 << 16
	for name, timeout := range map[string]time.Duration{tcpPorts: replyAllowedTime, udpPorts: answerTime} {
		t.Sets = append(t.Sets, &Set{Name: name, Key: Key{InetService}, Dynamic: true, Size: allPorts, Timeout: timeout})
	}
	portKey := func(source bool, proto string) key { return ruleFamily{}.known().key(port(source, proto)) }
	var requests, replies Chain
	requests.Add("", tcpOpens(), portKey(false, "tcp").addTo(tcpPorts, synTime))
	notDNS := portKey(true, "udp").isNot("53", []byte{0, 53})
	requests.Add("", udp(), notDNS, portKey(false, "udp").refresh(udpPorts, 0))
	for _, s := range g.ruleFamilies() {
		first := inFragments()
		if s.v6 {
			first = moreFragments()
		}
		for _, to := range s.toEach(g.ifc.Gateways) {
			replies.Add("masqueraded", to, tcpLater(), portKey(true, "tcp").in(tcpPorts), portKey(true, "tcp").refresh(tcpPorts, 0), accept())
			if t.Set(s.fragments().Name) != nil {
				replies.Add("masqueraded", to, first, udp(), portKey(true, "udp").in(udpPorts), s.packet().refresh(s.fragments().Name, 0))
			}
			replies.Add("masqueraded", to, udp(), portKey(true, "udp").in(udpPorts), accept())
			replies.Add("masqueraded", to, sctpLater("meta l4proto sctp @th,96,8 != 0x1"), accept())
		}
	}
	prepend(t, in, requests.Rules)
	prepend(t, out, replies.Rules)
	t.Sort()
}

// bridgedDNSTable logs bridged DNS responses to the workload after their source address was rewritten.
func (g guard) bridgedDNSTable() *Table {
	t := &Table{Place: AtNode, Family: FamilyINet, Name: GuardPrefix + g.ifc.Host}
	to := &Chain{Name: toChain, Hook: &Hook{Number: nft.HookPostrouting, Priority: afterAll}, Records: true}
	responses := g.answerLogChain()
	// Routed packets have an input interface, and reach the guard with their final address.
	notRouted := nft.Clause{Text: "iif 0", Exprs: []expr.Any{load(expr.MetaKeyIIF), equal(0, 0, 0, 0)}}
	for _, s := range g.ruleFamilies() {
		t.Sets = append(t.Sets, s.resolverSet(g.spec))
		for _, own := range s.toEach(g.ifc.Addrs) {
			to.Add("", fromPort53(), notRouted, own, jumpTo(responses.Name))
		}
	}
	t.Chains = []*Chain{responses, to}
	t.Sort()
	return t
}

// toEach returns a destination match for each address of this family.
func (s ruleFamily) toEach(addrs []netip.Addr) (out []nft.Clause) {
	for _, a := range addrs {
		if a.Is6() == s.v6 {
			out = append(out, s.key(s.addr(false)).is(a.String(), a.AsSlice()))
		}
	}
	return out
}

// prepend inserts rules at the start of a chain. It replaces the chain, which other tables may share.
func prepend(t *Table, chain string, rules []*Rule) {
	i := slices.Index(t.Chains, t.Chain(chain))
	c := *t.Chains[i]
	c.Rules = slices.Concat(rules, c.Rules)
	t.Chains[i] = &c
}
