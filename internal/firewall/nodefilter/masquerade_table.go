package nodefilter

import (
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The masquerade table evaluates every packet of a client, after source NAT:
//
//	postrouting → masqueraded4 → dispatch4 → client4, or the chain of a class → passed4
//	forward     → translated4  ↗                                     only while a workload rejects
//
// A denied packet returns from dispatch4, because only some hooks can respond to it.

// Sets of the addresses of workloads. Each name is followed by 4 or 6.
const (
	workloadsSet = "workloads" // all workloads
	filteredSet  = "judged"    // ingress is filtered
	openSet      = "open"      // everything is allowed that is not denied
	alertSet     = "alerted"   // nothing is dropped
	rejectSet    = "rejecting" // denied clients are rejected
	itselfSet    = "itself"    // each address paired with itself, to exempt it from denied CIDR blocks
	classMap     = "classes"   // maps the members of a class to its chain
)

// portsSet records masqueraded connections as the workload's namespace sees them.
const portsSet = "ports"

// restricts reports whether adding elements to a set can only deny more traffic.
func restricts(set string) bool {
	switch strings.TrimRight(set, "46") {
	case workloadsSet, filteredSet, rejectSet:
		return true
	}
	return ruleset.IsDenySet(set)
}

// masqueradeTable returns the table without elements and without the chains that attach it to hooks.
func masqueradeTable(name string) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: name, Sets: ownSets("", ungroupedSets())}
	for _, s := range ruleset.Families {
		t.Sets = append(t.Sets, masqueradeSets(s)...)
		t.Chains = append(t.Chains, masqueradeChains(s)...)
	}
	t.Sort()
	return t
}

func masqueradeSets(s ruleset.Family) []*nft.Set {
	a := s.AddrPart()
	n := s.Digit()
	out := clientRecordSets(s)
	for _, name := range []string{workloadsSet, filteredSet, openSet, alertSet, rejectSet} {
		out = append(out, &nft.Set{Name: name + n, Key: nft.Key{a}})
	}
	return append(out,
		&nft.Set{Name: itselfSet + n, Key: nft.Key{a, a}},
		&nft.Set{Name: classMap + n, Key: nft.Key{a}, Verdicts: true},
		&nft.Set{
			Name:    portsSet + n,
			Key:     nft.Key{a, nft.InetProto, nft.InetService, nft.InetService},
			Dynamic: true,
			Size:    nftnames.SeenSize,
			Timeout: nftnames.SeenTime,
			Comment: "workload . protocol . port . client's port, as the workload sees it",
		})
}

// postroutingChains attach the table to its hook.
func postroutingChains() []*nft.Chain {
	post := &nft.Chain{Name: "postrouting", Hook: &nft.Hook{Number: nft.HookPostrouting, Priority: ruleset.BehindNAT}}
	c := &nft.Chain{Name: "masqueraded"}
	// An untracked packet fails both matches, so they must be in one rule for it to pass.
	post.Add("", ctSourceNAT(), ctOriginal(), ruleset.GoTo(c.Name))
	for _, s := range ruleset.Families {
		c.Add("", s.IsFamily(), ruleset.GoTo(c.Name+s.Digit()))
	}
	return []*nft.Chain{c, post}
}

// rejectChains returns the chains that reject denied clients. The kernel cannot reject at postrouting, and whether it
// will masquerade is unknown before that hook, so the chains evaluate every new connection with a translated
// destination.
func rejectChains() []*nft.Chain {
	forward := &nft.Chain{Name: "forward", Hook: &nft.Hook{Number: nft.HookForward, Priority: ruleset.BehindNAT}}
	out := []*nft.Chain{forward, rejectChain()}
	for _, s := range ruleset.Families {
		c := &nft.Chain{Name: "translated" + s.Digit()}
		forward.Add("", ctStateNew(), ctDestNAT(), s.Key(s.DstAddr()).In(rejectSet+s.Digit()), ruleset.GoTo(c.Name))
		// With br_netfilter, a reset sent to a bridge port keeps the translated address, so the client ignores it
		// (unlike a reset from the workload). Such a client gets an ICMP error instead, and only after postrouting has
		// dropped its first SYN.
		bridged := []nft.Clause{ruleset.IsL4(identity.TCP), fromBridge()}
		c.Add("", append(bridged, flowLookup(s).NotIn(refusedSet+s.Digit()), ruleset.Accept())...)
		c.Add("", ruleset.JumpTo("dispatch"+s.Digit()))
		record(c, s, refusedSet)
		c.Add("", append(bridged, ruleset.AtMost(ruleset.RejectsPerSecond), ruleset.Prohibit())...)
		c.Add("", ruleset.GoTo(rejectChain().Name))
		out = append(out, c)
	}
	return out
}

// fromBridge matches packets that came in through a bridge.
func fromBridge() nft.Clause {
	const inputKind = 26                // NFT_META_IIFKIND
	kind := make([]byte, unix.IFNAMSIZ) // padded with null bytes
	copy(kind, "bridge")
	return nft.Clause{
		Text:  `meta iifkind "bridge"`,
		Exprs: []expr.Any{&expr.Meta{Key: inputKind, Register: 1}, ruleset.Equal(kind...)},
	}
}

// rejectChain returns a chain that rejects packets in the same way as a workload's own rules.
func rejectChain() *nft.Chain { return ruleset.RejectChain(ruleset.Spec{}, policy.Ingress) }

// masqueradeChains returns the chains of one family that evaluate a masqueraded packet.
func masqueradeChains(s ruleset.Family) []*nft.Chain {
	own := s.Key(s.DstAddr())
	n := s.Digit()
	connection := s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"), ruleset.SrcPort("th"))
	recordPorts := connection.Refresh(portsSet+n, 0)
	entry := &nft.Chain{Name: "masqueraded" + n}
	dispatch := &nft.Chain{Name: "dispatch" + n}
	passed := &nft.Chain{Name: "passed" + n}
	opened := &nft.Chain{Name: "opened" + n}
	// Only denied packets return from dispatch and reach the later rules.
	entry.Add("", ruleset.JumpTo(dispatch.Name))
	s.AlwaysRules(entry.Add)
	if !s.V6 {
		entry.Add("from the node", loopbackClient(s), ruleset.Accept())
	}
	record(entry, s, refusedSet)
	entry.Add("", own.NotIn(alertSet+n), ruleset.Drop())
	entry.Add("", recordPorts)

	dispatch.Add("", own.Dispatch(classMap+n))
	dispatch.Add("", own.In(workloadsSet+n), ruleset.GoTo("client"+n))
	dispatch.Add("not to a workload", ruleset.Accept())

	passed.Add("", ctStateNew(), ctSourceNAT(), ruleset.JumpTo(opened.Name))
	passed.Add("", ruleset.Accept())

	opened.Add("", recordPorts)
	record(opened, s, passedSet)
	return []*nft.Chain{entry, dispatch, clientChain(s, "", nil), passed, opened}
}

// loopbackClient matches IPv4 connections that the node opened to one of its ports on 127.0.0.0/8.
func loopbackClient(s ruleset.Family) nft.Clause {
	return nft.Clause{
		Text: "iif 0 ct original ip saddr 127.0.0.0/8",
		Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyIIF, Register: 1}, ruleset.Equal(0, 0, 0, 0),
			originalClient(s).Load(1), ruleset.Mask(0xff, 0, 0, 0), ruleset.Equal(127, 0, 0, 0),
		},
	}
}

// record adds the rules that count a packet in a set. For ICMP, the type and code take the place of the port.
func record(c *nft.Chain, s ruleset.Family, set string) {
	message := s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.SrcPort("th"), originalClient(s))
	countIn(c, set+s.Digit(), flowLookup(s), ruleset.IsNotL4(s.ICMP()))
	countIn(c, set+s.Digit(), message, ruleset.IsL4(s.ICMP()))
}

// addRule adds a rule without a comment that starts with the clauses in given.
func addRule(c *nft.Chain, given []nft.Clause, clauses ...nft.Clause) {
	c.Add("", slices.Concat(given, clauses)...)
}

// flowLookup is the key of a connection: workload . protocol . port . client.
func flowLookup(s ruleset.Family) ruleset.Lookup {
	return s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"), originalClient(s))
}

// clientKeys has the two forms of a key: for the per-workload sets, and for the shared sets of a class.
type clientKeys struct{ perWorkload, shared ruleset.Lookup }

// clientChain returns the chain that accepts allowed clients and returns to its caller for denied ones. class is the
// name prefix of a class. It is empty for the workloads without a class, which have no shared sets and no groups.
func clientChain(s ruleset.Family, class string, groups []ruleset.PeerGroup) *nft.Chain {
	own := s.DstAddr()
	allowSet := policy.Ingress.String() + s.Digit()
	denySet := allowSet + ruleset.DenySuffix
	client := originalClient(s)
	flow := clientKeys{perWorkload: flowLookup(s), shared: s.Key(client, ruleset.ProtocolField(), ruleset.DstPort("th"))}
	peer := clientKeys{perWorkload: s.Key(own, client), shared: s.Key(client)}
	typed := clientKeys{perWorkload: s.Key(own, s.TypeField(), client), shared: s.Key(client, s.TypeField())}
	passed := ruleset.GoTo("passed" + s.Digit())
	refused := ruleset.Return()
	icmp := ruleset.IsL4(s.ICMP())
	c := &nft.Chain{Name: class + "client" + s.Digit()}
	// lookUp adds the rules that search the shared and the per-workload variant of a set.
	lookUp := func(keys clientKeys, set string, then nft.Clause, given ...nft.Clause) {
		if class != "" {
			addRule(c, given, keys.shared.In(class+sharedPrefix+set), then)
		}
		addRule(c, given, keys.perWorkload.In(class+set), then)
	}
	// wide searches the sets of whole peers, CIDR blocks and ICMP types.
	wide := func(set string, then nft.Clause) {
		lookUp(peer, set+"_any", then)
		lookUp(flow, set+"_nets", then)
		lookUp(typed, set+"_icmp", then, icmp)
	}
	// grouped searches the peer groups that have permissions of a form.
	grouped := func(form policy.Form, port ruleset.Field, given ...nft.Clause) {
		at := ruleset.PairAt{Protocol: ruleset.ProtocolField(), Port: port}
		s.GroupConditions(prefixed(class, groups), policy.Ingress, form, at, func(g ruleset.PeerGroup, conditions []nft.Clause) {
			lookUp(peer, strings.TrimPrefix(g.Name, class), passed, append(given, conditions...)...)
		})
	}

	// The order is: exact permissions, denials, and then wide permissions.
	c.Add("", s.Key(own).NotIn(filteredSet+s.Digit()), passed)
	grouped(policy.FormPort, ruleset.DstPort("th"))
	lookUp(flow, allowSet, passed)
	lookUp(flow, denySet, refused)
	c.Add("", peer.perWorkload.In(itselfSet+s.Digit()), passed)
	wide(denySet, refused)
	grouped(policy.FormPeer, ruleset.Field{})
	grouped(policy.FormRange, ruleset.DstPort("th"))
	grouped(policy.FormTypes, s.TypeField(), icmp)
	wide(allowSet, passed)
	c.Add("", s.Key(own).In(openSet+s.Digit()), passed)
	return c
}
