package nodefilter

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

const publishedTableName = nftnames.GuardPrefix + "published-ports-filter"

// Interval sets of the published table. Each name is followed by 4 or 6.
const (
	publishedSet      = "published" // node . protocol . port
	rejectingPortsSet = "rejecting" // the same key
	deniedClientSet   = "denied"    // node . protocol . port . client
	alertedClientSet  = "alerted"   // the same key
)

// ownCallsSet is like passedSet for the node's own clients.
const ownCallsSet = "own"

// publishedTable returns the table without elements. It filters every packet in both directions, so that a revoked
// connection carries no more data, and resets such a connection at its next segment.
func publishedTable(canReject bool) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: publishedTableName}
	input := &nft.Chain{Name: "input", Hook: &nft.Hook{Number: nft.HookInput, Priority: AfterIPVS}}
	output := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput}}
	dialed := &nft.Chain{Name: "dialed", Hook: &nft.Hook{Number: nft.HookOutput, Priority: beforeDestNAT}}
	revoked := &nft.Chain{Name: "revoked"}
	own := &nft.Chain{Name: "node"}
	input.Add("", ctReply(), ruleset.Accept())
	input.Add("", ruleset.OnLoopback(false), ruleset.GoTo(own.Name))
	output.Add("", ruleset.OnLoopback(true), ruleset.Accept())
	output.Add("", ruleset.TCPReset(), ruleset.Accept())
	if canReject {
		revoked.Add("", ruleset.IsL4(identity.TCP), ruleset.ResetTCP())
		t.Chains = append(t.Chains, rejectChain())
	}
	revoked.Add("", ruleset.Drop())
	for _, s := range ruleset.Families {
		n := s.Digit()
		port := flowKey(s)[:3] // without the client
		t.Sets = append(t.Sets,
			&nft.Set{Name: publishedSet + n, Key: port, Interval: true},
			&nft.Set{Name: closedSet + n, Key: port, Interval: true, Comment: "denied to the node's own clients"},
			&nft.Set{Name: rejectingPortsSet + n, Key: port, Interval: true},
			&nft.Set{Name: deniedClientSet + n, Key: flowKey(s), Interval: true},
			&nft.Set{Name: alertedClientSet + n, Key: flowKey(s), Interval: true})
		t.Sets = append(t.Sets, clientRecordSets(s)...)
		t.Sets = append(t.Sets, recordSets(ownCallsSet+n, flowKey(s), "server . protocol . port . client")...)
		t.Chains = append(t.Chains, publishedChains(s, canReject)...)
		input.Add("", nodePort(s).In(publishedSet+n), ruleset.GoTo("client"+n))
		own.Add("", nodePort(s).In(closedSet+n), ruleset.GoTo("deny"+n))
		dialed.Add("", ruleset.OnLoopback(true), ctStateNew(), nodePort(s).In(publishedSet+n), ruleset.GoTo(ownCallsSet+n))
		response := s.Key(s.SrcAddr(), ruleset.ProtocolField(), ruleset.SrcPort("th"), s.DstAddr())
		output.Add("", ctReply(), response.In(deniedClientSet+n), ruleset.GoTo(revoked.Name))
	}
	t.Chains = append(t.Chains, input, output, dialed, own, revoked)
	t.Sort()
	return t
}

func nodePort(s ruleset.Family) ruleset.Lookup {
	return s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"))
}

func publishedChains(s ruleset.Family, canReject bool) []*nft.Chain {
	n := s.Digit()
	request := s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"), s.SrcAddr())
	client := &nft.Chain{Name: "client" + n}
	opened := &nft.Chain{Name: "opened" + n}
	alerted := countingChain("alert"+n, refusedSet+n, request, ruleset.Accept())
	denied := &nft.Chain{Name: "deny" + n}
	client.Add("", request.In(deniedClientSet+n), ruleset.GoTo(denied.Name))
	client.Add("", ctStateNew(), ruleset.GoTo(opened.Name))
	client.Add("the workload records every datagram of the proxy", ruleset.IsL4(identity.UDP), ruleset.GoTo(opened.Name))
	opened.Add("", request.In(alertedClientSet+n), ruleset.GoTo(alerted.Name))
	countIn(opened, passedSet+n, request)
	countIn(denied, refusedSet+n, request)
	denied.Add("", ctEstablished(), ruleset.GoTo("revoked"))
	if canReject {
		denied.Add("", nodePort(s).In(rejectingPortsSet+n), ruleset.GoTo(rejectChain().Name))
	}
	denied.Add("", ruleset.Drop())

	own := &nft.Chain{Name: ownCallsSet + n}
	own.Add("recorded when it is denied", nodePort(s).In(closedSet+n), ruleset.Accept())
	countIn(own, ownCallsSet+n, request)
	return []*nft.Chain{client, opened, alerted, denied, own}
}
