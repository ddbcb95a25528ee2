package nodefilter

import (
	"encoding/binary"
	"time"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// A workload's own rules always admit its node, because masqueraded and proxied clients arrive with the node's address.
// The node's own connections are those that begin at its output hook, so this table evaluates them there, after
// destination NAT.
//
// A proxy such as docker-proxy is a process of the node too. Its connection follows that of its client, so a published port
// is open to the node for a moment after the table for published ports has admitted a client.

const ownClientsTableName = nftnames.GuardPrefix + "clients-on-the-node"

// proxyWait is how long a proxy may take to connect to the workload after a client's packet.
const proxyWait = 10 * time.Second

// Sets of the table. The names of all but recentSet are followed by 4 or 6.
const (
	closedSet        = "closed"    // workload
	openProtocolsSet = "protocols" // workload . protocol
	openBlocksSet    = "blocks"    // workload . protocol . first of 256 ports
	openPortsSet     = "ports"     // workload . protocol . port
	openTypesSet     = "types"     // workload . protocol . ICMP type
	proxiedSet       = "proxied"   // workload . protocol . port behind a published one : its front
	frontsSet        = "fronts"    // protocol . published port : its front
	recentSet        = "recent"    // the fronts that have had a client
)

// A front is the number of a published port. A port that is published under several numbers has anyFront, which every
// client opens.
const anyFront = 0

func frontValue(front uint16) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(front)) }

func ownClientsTable(canReject bool) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: ownClientsTableName}
	t.Sets = []*nft.Set{{Name: recentSet, Key: nft.Key{nft.ClassID}, Dynamic: true, Size: 1 << 16, Timeout: proxyWait}}
	output := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput, Priority: ruleset.BehindNAT}}
	input := &nft.Chain{Name: "input", Hook: &nft.Hook{Number: nft.HookInput, Priority: AfterIPVS + 1}}
	t.Chains = []*nft.Chain{output, input}
	if canReject {
		t.Chains = append(t.Chains, rejectChain())
	}

	output.Add("evaluated at SYN", ruleset.TCPLater(), ruleset.Accept())
	input.Add("", ruleset.TCPLater(), ruleset.Accept())
	input.Add("from the node", ruleset.OnLoopback(false), ruleset.Accept())
	for _, s := range ruleset.Families {
		n, a := s.Digit(), s.AddrPart()
		port := nft.Key{a, nft.InetProto, nft.InetService}
		icmpType := nft.ICMPType
		if s.V6 {
			icmpType = nft.ICMPv6Type
		}
		t.Sets = append(t.Sets,
			nodeAddrSet(s),
			&nft.Set{Name: closedSet + n, Key: nft.Key{a}},
			&nft.Set{Name: rejectSet + n, Key: nft.Key{a}},
			&nft.Set{Name: openProtocolsSet + n, Key: nft.Key{a, nft.InetProto}},
			&nft.Set{Name: openBlocksSet + n, Key: port},
			&nft.Set{Name: openPortsSet + n, Key: port},
			&nft.Set{Name: openTypesSet + n, Key: nft.Key{a, nft.InetProto, icmpType}},
			&nft.Set{Name: proxiedSet + n, Key: port, Value: nft.ClassID},
			&nft.Set{Name: frontsSet + n, Key: port[1:], Value: nft.ClassID})
		t.Sets = append(t.Sets, recordSets(refusedSet+n, flowKey(s), "server . protocol . port . client")...)
		t.Chains = append(t.Chains, ownClientChains(s, canReject)...)

		addForOwnClients(output, s, s.Key(s.DstAddr()).In(closedSet+n), ruleset.GoTo("client"+n))
		front := s.Key(ruleset.ProtocolField(), ruleset.DstPort("th"))
		open := ruleset.Priority().Refresh(recentSet, 0)
		input.Add("opens its own front, and any front", front.MapToPriority(frontsSet+n), open, ruleset.ClearPriority(), open)
	}
	t.Sort()
	return t
}

func ownClientChains(s ruleset.Family, canReject bool) []*nft.Chain {
	n := s.Digit()
	workload, protocol := s.DstAddr(), ruleset.ProtocolField()
	port := s.Key(workload, protocol, ruleset.DstPort("th"))
	icmp := ruleset.IsL4(s.ICMP())
	_, echoReply := s.EchoTypes()
	client := &nft.Chain{Name: "client" + n}
	message := &nft.Chain{Name: "icmp" + n}
	denied := &nft.Chain{Name: "deny" + n}

	client.Add("", ctReply(), ruleset.Accept())
	client.Add("a reply that the node does not track", ctUntracked(), ruleset.ToClientPort(), ruleset.Accept())
	client.Add("", s.Key(workload, protocol).In(openProtocolsSet+n), ruleset.Accept())
	client.Add("", icmp, ruleset.GoTo(message.Name))
	client.Add("", port.In(openPortsSet+n), ruleset.Accept())
	client.Add("", s.Key(workload, protocol, portBlock()).In(openBlocksSet+n), ruleset.Accept())
	client.Add("a proxy connects directly", ctDestNAT(), ruleset.GoTo(denied.Name))
	client.Add("", port.MapToPriority(proxiedSet+n), ruleset.Priority().In(recentSet), ruleset.ClearPriority(), ruleset.Accept())
	client.Add("", ruleset.GoTo(denied.Name))

	s.AlwaysRules(message.Add)
	message.Add("", s.ICMPType(echoReply, echoReply), ruleset.Accept())
	message.Add("", icmp, s.Key(workload, protocol, s.TypeField()).In(openTypesSet+n), ruleset.Accept())
	message.Add("", ruleset.GoTo(denied.Name))

	countIn(denied, refusedSet+n, ownRequest(s, ruleset.DstPort("th")), ruleset.IsNotL4(s.ICMP()))
	countIn(denied, refusedSet+n, ownRequest(s, ruleset.SrcPort("th")), icmp) // the type and the code
	if canReject {
		denied.Add("", s.Key(workload).In(rejectSet+n), ruleset.GoTo(rejectChain().Name))
	}
	denied.Add("", ruleset.Drop())
	return []*nft.Chain{client, message, denied}
}

// ownRequest is the key of a connection that is not masqueraded yet: workload . protocol . port . client.
func ownRequest(s ruleset.Family, port ruleset.Field) ruleset.Lookup {
	return s.Key(s.DstAddr(), ruleset.ProtocolField(), port, s.SrcAddr())
}

// portBlock is the destination port without its low byte.
func portBlock() ruleset.Field {
	load := func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 1}
	}
	return ruleset.Field{Text: "@th,16,8", Size: 4, Load: load}
}
