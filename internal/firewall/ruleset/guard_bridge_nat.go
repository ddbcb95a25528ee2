package ruleset

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// With br_netfilter, the node rewrites the source address of a bridged packet after the last bridge hook. A guard in
// the bridge family therefore sees a different sender than its workload does in two cases:
//
//   - A masqueraded request, such as one from a pod to its own Service, is answered to the bridge's address.
//   - A response from a Service backend on the same bridge does not have the Service's address yet.
//
// Connection tracking could identify both cases, but using it in the bridge family would turn it on for all bridged
// traffic.

// withBridgeNAT returns the tables of a guard. If the guard is in the bridge family, it is adapted to the two cases
// above.
func (g guard) withBridgeNAT(t *nft.Table) []*nft.Table {
	if t.Family != nft.FamilyBridge || len(g.ifc.Gateways) == 0 {
		return []*nft.Table{t}
	}
	if g.filters() {
		g.allowMasqueradedReplies(t, "served", "raw")
	}
	remote := func(a netip.Addr) bool { return !a.IsLoopback() && !slices.Contains(g.ifc.Gateways, a) }
	if g.logsDNS() && slices.ContainsFunc(g.spec.Resolvers, remote) {
		return []*nft.Table{t, g.bridgedDNSTable()}
	}
	return []*nft.Table{t}
}

// machineWithBridgeNAT is like withBridgeNAT, for the table of a virtual machine.
func (g guard) machineWithBridgeNAT(t *nft.Table) *nft.Table {
	if t.Family == nft.FamilyBridge && len(g.ifc.Gateways) > 0 {
		// Accept the frames that the machine sends to itself. The filter for masqueraded clients evaluates them.
		var hairpin nft.Chain
		for _, a := range g.ifc.Addrs {
			etherType := uint16(unix.ETH_P_IP)
			if a.Is6() {
				etherType = unix.ETH_P_IPV6
			}
			hairpin.Add("from itself", g.ownFrame(etherType, a), Accept())
		}
		prepend(t, "input", hairpin.Rules)
		g.allowMasqueradedReplies(t, "input", "output")
		g.allowBackendResponses(t)
	}
	return t
}

// allowBackendResponses accepts a UDP response whose two ports match a request, if egress policy allows its sender.
func (g guard) allowBackendResponses(t *nft.Table) {
	const pending = "pending_udp"
	t.Sets = append(t.Sets, &nft.Set{
		Name:    pending,
		Key:     nft.Key{nft.InetService, nft.InetService},
		Dynamic: true,
		Size:    nftnames.UDPPendingSize,
		Timeout: udpResponseTime,
	})
	for _, s := range g.ruleFamilies() {
		out := chainBuilder{Family: s, spec: g.spec, dir: policy.Egress}
		// Both keys are server's port . client's port.
		requestPorts := s.Key(DstPort("udp"), SrcPort("udp"))
		responsePorts := s.Key(SrcPort("udp"), DstPort("udp"))
		var requests, responses nft.Chain
		requests.Add("", udp(), out.fromServer("udp").NotIn("served"+s.Digit()), requestPorts.Refresh(pending, 0))
		sender := s.receivedResponse("udp")
		permissions := append(s.nonExact(g.spec, policy.Egress, sender), s.exact(g.spec, policy.Egress, sender)...)
		isResponse := []nft.Clause{udp(), responsePorts.renew(pending)}
		for _, allowed := range permissions {
			responses.Add("from a backend", slices.Concat(isResponse, allowed, []nft.Clause{Accept()})...)
		}
		prepend(t, out.name("_udp"), requests.Rules)
		prepend(t, "input", responses.Rules)
	}
	t.Sort()
}

// allowMasqueradedReplies lets the workload reply to the bridge's addresses from ports that received a request.
// in and out name the chains for packets to and from the workload.
func (g guard) allowMasqueradedReplies(t *nft.Table, in, out string) {
	const (
		tcpPorts = "requested_tcp"
		udpPorts = "requested_udp"
		allPorts = 1 << 16
	)
	for name, timeout := range map[string]time.Duration{tcpPorts: ReplyAllowedTime, udpPorts: udpResponseTime} {
		t.Sets = append(t.Sets, &nft.Set{
			Name:    name,
			Key:     nft.Key{nft.InetService},
			Dynamic: true,
			Size:    allPorts,
			Timeout: timeout,
		})
	}
	key := Family{}.known().Key
	tcpSource := key(SrcPort("tcp"))
	udpSource := key(SrcPort("udp"))
	var requests, replies nft.Chain
	requests.Add("", TCPOpens(), key(DstPort("tcp")).addTo(tcpPorts, SynTime))
	notDNS := udpSource.IsNot("53", []byte{0, 53})
	requests.Add("", udp(), notDNS, key(DstPort("udp")).Refresh(udpPorts, 0))
	for _, s := range g.ruleFamilies() {
		first := inFragments()
		if s.V6 {
			first = moreFragments()
		}
		for _, to := range s.toEach(g.ifc.Gateways) {
			replies.Add("masqueraded", to, TCPLater(), tcpSource.In(tcpPorts), tcpSource.Refresh(tcpPorts, 0), Accept())
			if t.Set(s.fragments().Name) != nil {
				replies.Add("masqueraded", to, first, udp(), udpSource.In(udpPorts), s.packet().Refresh(s.fragments().Name, 0))
			}
			replies.Add("masqueraded", to, udp(), udpSource.renew(udpPorts), Accept())
			replies.Add("masqueraded", to, sctpLater("meta l4proto sctp @th,96,8 != 0x1"), Accept())
		}
	}
	prepend(t, in, requests.Rules)
	prepend(t, out, replies.Rules)
	t.Sort()
}

// bridgedDNSTable logs bridged DNS responses to the workload after their source address was rewritten.
func (g guard) bridgedDNSTable() *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: nftnames.GuardPrefix + g.ifc.Host}
	to := &nft.Chain{Name: ToChain, Hook: &nft.Hook{Number: nft.HookPostrouting, Priority: afterAll}, Records: true}
	responses := g.answerLogChain()
	// Routed packets have an input interface, and reach the guard with their final address.
	notRouted := nft.Clause{Text: "iif 0", Exprs: []expr.Any{load(expr.MetaKeyIIF), Equal(0, 0, 0, 0)}}
	for _, s := range g.ruleFamilies() {
		t.Sets = append(t.Sets, s.resolverSets(g.spec)...)
		for _, own := range s.toEach(g.ifc.Addrs) {
			to.Add("", fromPort53(), notRouted, own, JumpTo(responses.Name))
			for _, port := range g.spec.targetPorts() {
				to.Add("", isPort(SrcPort("th"), port), notRouted, own, JumpTo(responses.Name))
			}
		}
	}
	t.Chains = append(g.sortingChains(), responses, to)
	t.Sort()
	return t
}

// toEach returns a destination match for each address of this family.
func (s Family) toEach(addrs []netip.Addr) (out []nft.Clause) {
	for _, a := range addrs {
		if a.Is6() == s.V6 {
			out = append(out, s.Key(s.DstAddr()).Is(a.String(), a.AsSlice()))
		}
	}
	return out
}

// prepend inserts rules at the start of a chain. It modifies a copy, because other tables may share the chain.
func prepend(t *nft.Table, chain string, rules []*nft.Rule) {
	i := slices.Index(t.Chains, t.Chain(chain))
	c := *t.Chains[i]
	c.Rules = slices.Concat(rules, c.Rules)
	t.Chains[i] = &c
}
