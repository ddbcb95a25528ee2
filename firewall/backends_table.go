package firewall

import (
	"encoding/binary"
	"net/netip"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// backendTableName cannot collide with a guard, because no interface name is that long.
const backendTableName = GuardPrefix + "service-backends"

const (
	beforeSourceNAT = 90  // postrouting: the packet still has the client's address
	afterIPVS       = 110 // input: IPVS translates at priority 99
)

// Sets of the backend table. Each name is followed by 4 or 6.
const (
	deniedBackendSet  = "denied"
	alertedBackendSet = "alerted"
	drainingSet       = "draining"
	droppedSet        = "dropped"
	wouldDropSet      = "would_drop"
)

// backendTable returns the table without elements. It filters only the first packet of a connection. That packet is
// dropped and never rejected: it leaves no conntrack entry, so its retransmission is balanced again.
func backendTable() *Table {
	t := &Table{Place: AtNode, Family: FamilyINet, Name: backendTableName}
	post := &Chain{Name: "postrouting", Hook: &Hook{Number: nft.HookPostrouting, Priority: beforeSourceNAT}}
	input := &Chain{Name: "input", Hook: &Hook{Number: nft.HookInput, Priority: afterIPVS}} // backends on the node itself
	c := &Chain{Name: "backends"}
	post.Add("", ctStateNew(), goTo(c.Name))
	input.Add("", ctStateNew(), goTo(c.Name))
	for _, s := range families {
		t.Sets = append(t.Sets, s.backendSets()...)
		n := s.digit()
		dialed := s.key(s.addr(true), s.dialedAddr(), protocolField(), dialedPort())
		reached := s.key(s.addr(true), s.addr(false), protocolField(), port(false, "th"))
		via := s.key(s.addr(true), s.addr(false), protocolField(), port(false, "th"), s.dialedAddr())
		// Recording has rules of its own, because a full set ends the rule.
		c.Add("", via.in(deniedBackendSet+n), reached.refresh(droppedSet+n, 0))
		c.Add("", via.in(deniedBackendSet+n), drop())
		c.Add("", dialed.in(drainingSet+n), dialed.refresh(droppedSet+n, 0))
		c.Add("", dialed.in(drainingSet+n), drop())
		c.Add("", via.in(alertedBackendSet+n), reached.refresh(wouldDropSet+n, 0))
	}
	t.Chains = []*Chain{c, input, post}
	t.Sort()
	return t
}

func (s ruleFamily) backendSets() []*Set {
	a, n := s.addrPart(), s.digit()
	pair, via := Key{a, a, InetProto, InetService}, Key{a, a, InetProto, InetService, a}
	out := []*Set{{Name: drainingSet + n, Key: pair, Comment: "client . Service . protocol . port"}}
	for _, name := range []string{deniedBackendSet, alertedBackendSet} {
		out = append(out, &Set{Name: name + n, Key: via, Comment: "client . backend . protocol . port . Service"})
	}
	for _, name := range []string{droppedSet, wouldDropSet} {
		out = append(out, &Set{Name: name + n, Key: pair, Dynamic: true, Size: DeniedSize, Timeout: nftnames.SeenTime, Counted: true,
			Comment: "client . server . protocol . port"})
	}
	return out
}

// dialedAddr is the destination address before translation.
func (s ruleFamily) dialedAddr() field {
	size, key := 4, nft.CtDestIP
	if s.v6 {
		size, key = 16, nft.CtDestIP6
	}
	return field{"ct original " + s.ip() + " daddr", size, func(r uint32) expr.Any { return &expr.Ct{Key: key, Register: r} }}
}

// dialedPort is the destination port before translation.
func dialedPort() field {
	return field{"ct original proto-dst", 2, func(r uint32) expr.Any { return &expr.Ct{Key: expr.CtKeyPROTODST, Register: r} }}
}

// backendElement is a key in one of the static sets.
type backendElement struct{ set, key string }

func (e backendElement) client() netip.Addr {
	size := ruleFamily{v6: strings.HasSuffix(e.set, "6")}.addrPart().Padded()
	a, _ := netip.AddrFromSlice([]byte(e.key[:size]))
	return a
}

func (r BackendRules) elements() (out []backendElement) {
	add := func(set string, server netip.AddrPort, protocol identity.Protocol, service netip.Addr) {
		for _, client := range r.Clients {
			if client.Is6() != server.Addr().Is6() {
				continue
			}
			var p packing
			p.addr(client)
			p.addr(server.Addr())
			p.proto(uint8(protocol))
			p.port(server.Port())
			out = append(out, backendElement{set + ruleFamily{v6: client.Is6()}.digit(), string(p.buf) + string(service.AsSlice())})
		}
	}
	set := deniedBackendSet
	if r.AlertOnly {
		set = alertedBackendSet
	}
	for _, d := range r.Denied {
		add(set, d.Backend, d.Service.Protocol, d.Service.Addr)
	}
	for _, key := range r.Draining {
		add(drainingSet, netip.AddrPortFrom(key.Addr, key.Port), key.Protocol, netip.Addr{})
	}
	return out
}

// backendRecord decodes a key of one of the dynamic sets.
func (s ruleFamily) backendRecord(set string, key []byte) flow.Record {
	n := s.addrPart().Padded()
	r := flow.Record{Sensor: flow.InNamespace, Event: flow.Denied, Direction: policy.Egress, Verdict: policy.Deny,
		Protocol: identity.Protocol(key[2*n]), Port: binary.BigEndian.Uint16(key[2*n+4:])}
	r.Client, _ = netip.AddrFromSlice(key[:n])
	r.Server, _ = netip.AddrFromSlice(key[n : 2*n])
	if set == wouldDropSet {
		r.Event, r.Verdict = flow.NewConnection, policy.Alert
	}
	return r
}
