package nodefilter

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BackendTable is the name of the table for Service backends. It cannot collide with a guard, because no interface name
// is that long.
const BackendTable = nftnames.GuardPrefix + "service-backends"

// Priorities of the backend table.
const (
	beforeDestNAT   = -110 // at prerouting and output, after connection tracking
	BeforeSourceNAT = 90   // at postrouting, while the packet still has the client's address
	AfterIPVS       = 110  // at input, after IPVS translates at priority 99
)

// Sets of the backend table. Each name is followed by 4 or 6.
const (
	deniedBackendSet  = "denied"
	alertedBackendSet = "alerted"
	drainingSet       = "draining" // Service ports on which a client may keep its open connections, but not open new ones
	rejectedSet       = "rejected" // draining ports for which the client is rejected instead of dropped
	droppedSet        = "dropped"
	wouldDropSet      = "would_drop"
)

// backendTable returns the table without elements. It filters only the first packet of a connection. A packet to a
// denied backend is always dropped, never rejected: a drop leaves no conntrack entry, so the retransmission is
// load-balanced again.
func backendTable(canReject bool) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: BackendTable}
	post := &nft.Chain{Name: "postrouting", Hook: &nft.Hook{Number: nft.HookPostrouting, Priority: BeforeSourceNAT}}
	// The input hook is for backends on the node itself.
	input := &nft.Chain{Name: "input", Hook: &nft.Hook{Number: nft.HookInput, Priority: AfterIPVS}}
	c := &nft.Chain{Name: "backends"}
	post.Add("", ctStateNew(), ruleset.GoTo(c.Name))
	input.Add("", ctStateNew(), ruleset.GoTo(c.Name))
	for _, s := range ruleset.Families {
		t.Sets = append(t.Sets, backendSets(s)...)
		n := s.Digit()
		// dialed has the Service that the client called, and reached has the backend that it was translated to.
		// via is reached followed by the Service's address.
		dialed := s.Key(s.SrcAddr(), dialedAddr(s), ruleset.ProtocolField(), dialedPort())
		reached := s.Key(s.SrcAddr(), s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"))
		via := s.Key(s.SrcAddr(), s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"), dialedAddr(s))
		denied := countingChain(deniedBackendSet+n, droppedSet+n, reached, ruleset.Drop())
		draining := countingChain(drainingSet+n, droppedSet+n, dialed, ruleset.Drop())
		alerted := countingChain(alertedBackendSet+n, wouldDropSet+n, reached, ruleset.Accept())
		c.Add("", via.In(deniedBackendSet+n), ruleset.GoTo(denied.Name))
		c.Add("", dialed.In(drainingSet+n), ruleset.GoTo(draining.Name))
		c.Add("", via.In(alertedBackendSet+n), ruleset.GoTo(alerted.Name))
		t.Chains = append(t.Chains, denied, draining, alerted)
	}
	t.Chains = append(t.Chains, c, input, post)
	if canReject {
		t.Chains = append(t.Chains, drainingRejectChains()...)
	}
	t.Sort()
	return t
}

// drainingRejectChains returns the chains that reject new connections to draining ports, before destination NAT.
func drainingRejectChains() []*nft.Chain {
	pre := &nft.Chain{Name: "prerouting", Hook: &nft.Hook{Number: nft.HookPrerouting, Priority: beforeDestNAT}}
	c := &nft.Chain{Name: "services"}
	reject := rejectChain()
	chains := []*nft.Chain{pre, c, reject}
	pre.Add("", ctStateNew(), ruleset.GoTo(c.Name))
	for _, s := range ruleset.Families {
		dialed := s.Key(s.SrcAddr(), s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"))
		rejected := countingChain(rejectedSet+s.Digit(), droppedSet+s.Digit(), dialed, ruleset.GoTo(reject.Name))
		c.Add("", dialed.In(rejectedSet+s.Digit()), ruleset.GoTo(rejected.Name))
		chains = append(chains, rejected)
	}
	return chains
}

func backendSets(s ruleset.Family) []*nft.Set {
	a := s.AddrPart()
	n := s.Digit()
	pair := nft.Key{a, a, nft.InetProto, nft.InetService}
	via := nft.Key{a, a, nft.InetProto, nft.InetService, a}
	var out []*nft.Set
	for _, name := range []string{drainingSet, rejectedSet} {
		out = append(out, &nft.Set{Name: name + n, Key: pair, Comment: "client . Service . protocol . port"})
	}
	for _, name := range []string{deniedBackendSet, alertedBackendSet} {
		out = append(out, &nft.Set{Name: name + n, Key: via, Comment: "client . backend . protocol . port . Service"})
	}
	for _, name := range []string{droppedSet, wouldDropSet} {
		out = append(out, recordSets(name+n, pair, "client . server . protocol . port")...)
	}
	return out
}

// refreshBackends recomputes the elements of some client addresses. Several workloads may send from a shared address.
func (f *Filter) refreshBackends(clients []netip.Addr) {
	for _, client := range clients {
		var elements []element
		for _, w := range f.workloads.senders[client] {
			for _, r := range w.egress {
				if slices.Contains(r.Clients, client) && !f.workloads.isReassigned(w, client) {
					elements = append(elements, backendElements(r, client)...)
				}
			}
		}
		f.backends.put(client, elements)
	}
}

func backendElements(r Egress, client netip.Addr) (out []element) {
	add := func(set string, server netip.AddrPort, protocol identity.Protocol, service netip.Addr) {
		if client.Is6() != server.Addr().Is6() {
			return
		}
		access := ruleset.Access{Peer: server.Addr(), Proto: protocol, Port: server.Port()}
		key := string(client.AsSlice()) + access.Element().Key + string(service.AsSlice())
		family := ruleset.Family{V6: client.Is6()}
		out = append(out, element{set + family.Digit(), nft.Element{Key: key}})
	}
	set := deniedBackendSet
	if r.AlertOnly {
		set = alertedBackendSet
	}
	for _, d := range r.Denied {
		add(set, d.Backend, d.Service.Protocol, d.Service.Addr)
	}
	for _, d := range r.Quarantined {
		add(deniedBackendSet, d.Backend, d.Service.Protocol, d.Service.Addr)
	}
	for _, key := range r.Draining {
		add(drainingSet, netip.AddrPortFrom(key.Addr, key.Port), key.Protocol, netip.Addr{})
		if r.Reject {
			add(rejectedSet, netip.AddrPortFrom(key.Addr, key.Port), key.Protocol, netip.Addr{})
		}
	}
	return out
}

// backendRecord decodes a hit in droppedSet or wouldDropSet.
func backendRecord(h hit) flow.Record {
	key := []byte(h.key) // client . server . protocol . port
	addrSize := h.set.Key[0].Padded()
	protocolAndPort := key[2*addrSize:]
	r := flow.Record{
		Time:      time.Now(),
		Count:     h.packets,
		Sensor:    flow.InNamespace,
		Event:     flow.Denied,
		Direction: policy.Egress,
		Verdict:   policy.Deny,
		Protocol:  identity.Protocol(protocolAndPort[0]),
		Port:      binary.BigEndian.Uint16(protocolAndPort[4:]),
	}
	r.Client, _ = netip.AddrFromSlice(key[:addrSize])
	r.Server, _ = netip.AddrFromSlice(key[addrSize : 2*addrSize])
	if strings.HasPrefix(h.set.Name, wouldDropSet) {
		r.Event = flow.NewConnection
		r.Verdict = policy.Alert
	}
	return r
}
