package firewall

import (
	"slices"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sets of the addresses of workloads.
const (
	heldSet   = "workloads" // all
	judgedSet = "judged"    // ingress is filtered
	openSet   = "open"      // what ingress does not deny is allowed
	alertSet  = "alerted"   // nothing is dropped
	itselfSet = "itself"    // each with its own address, to which a denied block does not apply
	classMap  = "classes"   // members of a class, with its chain
)

// masqueradeTable is the table without elements.
func masqueradeTable() *Table {
	t := &Table{Place: AtNode, Family: FamilyINet, Name: MasqueradeTable}
	post := &Chain{Name: "postrouting", Hook: &Hook{Number: nft.HookPostrouting, Priority: behindNAT}}
	load := func(k expr.CtKey) expr.Any { return &expr.Ct{Key: k, Register: 1} }
	const sourceNAT, original = 1 << 4, 0 // IPS_SRC_NAT, IP_CT_DIR_ORIGINAL
	// In one rule: what is not tracked has neither, and must pass.
	post.Add("", nft.Clause{Text: "ct status snat ct direction original", Exprs: []expr.Any{load(expr.CtKeySTATUS),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native32(sourceNAT), Xor: native32(0)}, unequal(native32(0)...),
		load(expr.CtKeyDIRECTION), equal(original)}}, goTo("masqueraded"))
	sent := &Chain{Name: "masqueraded"}
	for _, s := range families {
		t.Sets = append(t.Sets, s.masqueradeSets()...)
		t.Chains = append(t.Chains, s.masqueradeChains()...)
		sent.Add("", s.key(s.addr(false)).dispatch(classMap+s.digit()))
		sent.Add("", s.key(s.addr(false)).in(heldSet+s.digit()), goTo("client"+s.digit()))
	}
	t.Sets = append(t.Sets, noMasqueradedClients().ownSets("")...)
	t.Chains = append(t.Chains, post, sent)
	t.Sort()
	return t
}

// ctStateNew matches the packets of a connection until the first reply.
func ctStateNew() nft.Clause {
	const stateNew = 1 << 3
	return nft.Clause{Text: "ct state new", Exprs: []expr.Any{&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native32(stateNew), Xor: native32(0)}, unequal(native32(0)...)}}
}

func native32(n uint32) []byte { return []byte{byte(n), byte(n >> 8), byte(n >> 16), byte(n >> 24)} }

func (s ruleFamily) masqueradeSets() []*Set {
	a := s.addrPart()
	flow := Key{a, InetProto, InetService, a}
	var out []*Set
	for _, name := range []string{heldSet, judgedSet, openSet, alertSet} {
		out = append(out, &Set{Name: name + s.digit(), Key: Key{a}})
	}
	out = append(out, &Set{Name: itselfSet + s.digit(), Key: Key{a, a}}, &Set{Name: classMap + s.digit(), Key: Key{a}, Verdicts: true})
	for _, name := range []string{"passed", "refused"} {
		out = append(out, &Set{Name: name + s.digit(), Key: flow, Dynamic: true, Size: DeniedSize, Timeout: nftnames.SeenTime, Counted: true,
			Comment: "workload . protocol . port . client"})
	}
	return append(out, &Set{Name: portsSet + s.digit(), Key: Key{a, InetProto, InetService, InetService}, Dynamic: true, Size: SeenSize,
		Timeout: nftnames.SeenTime, Comment: "workload . protocol . port . client's port, as the workload sees it"})
}

// portsSet remembers how masqueraded connections look in the workload's namespace.
const portsSet = "ports"

// client is who sent the first packet, to whom, as it was before any translation.
func (s ruleFamily) client() field {
	size, key := 4, nft.CtSourceIP
	if s.v6 {
		size, key = 16, nft.CtSourceIP6
	}
	return field{"ct original " + s.ip() + " saddr", size, func(r uint32) expr.Any { return &expr.Ct{Key: key, Register: r} }}
}

// flow is the key of a connection: workload . protocol . port . client.
func (s ruleFamily) flow() key {
	return s.key(s.addr(false), protocolField(), port(false, "th"), s.client())
}

// clientChain decides about a client. class is the prefix of the names of a class; it is empty for the workloads
// without one, which have no shared sets and no groups.
func (s ruleFamily) clientChain(class string, groups []peerGroup) *Chain {
	own, n := s.addr(false), policy.Ingress.String()+s.digit()
	// Each has the key for the workloads' own sets, and that for the shared sets.
	flow := [2]key{s.flow(), s.key(s.client(), protocolField(), port(false, "th"))}
	peer := [2]key{s.key(own, s.client()), s.key(s.client())}
	typed := [2]key{s.key(own, s.typeField(), s.client()), s.key(s.client(), s.typeField())}
	passed, refused, icmp := goTo("passed"+s.digit()), goTo("refused"+s.digit()), isL4(s.icmp())
	c := &Chain{Name: class + "client" + s.digit()}
	lookUp := func(keys [2]key, set string, then nft.Clause, given ...nft.Clause) {
		if class != "" {
			c.Add("", slices.Concat(given, []nft.Clause{keys[1].in(class + sharedPrefix + set), then})...)
		}
		c.Add("", slices.Concat(given, []nft.Clause{keys[0].in(class + set), then})...)
	}
	wide := func(set string, then nft.Clause) {
		lookUp(peer, set+"_any", then)
		lookUp(flow, set+"_nets", then)
		lookUp(typed, set+"_icmp", then, icmp)
	}
	grouped := func(form policy.Form, port field, given ...nft.Clause) {
		s.groupConditions(prefixed(class, groups), policy.Ingress, form, pairAt{protocol: protocolField(), port: port}, func(g peerGroup, conditions []nft.Clause) {
			lookUp(peer, strings.TrimPrefix(g.name, class), passed, append(given, conditions...)...)
		})
	}
	c.Add("", s.key(own).notIn(judgedSet+s.digit()), passed)
	grouped(policy.FormPort, port(false, "th"))
	lookUp(flow, n, passed)
	lookUp(flow, n+denySuffix, refused)
	c.Add("", peer[0].in(itselfSet+s.digit()), passed)
	wide(n+denySuffix, refused)
	grouped(policy.FormPeer, field{})
	grouped(policy.FormRange, port(false, "th"))
	grouped(policy.FormTypes, s.typeField(), icmp)
	wide(n, passed)
	c.Add("", s.key(own).in(openSet+s.digit()), passed)
	c.Add("", refused)
	return c
}

func (s ruleFamily) masqueradeChains() []*Chain {
	own, flow := s.addr(false), s.flow()
	begins := ctStateNew()
	seen := s.key(own, protocolField(), port(false, "th"), port(true, "th")).refresh(portsSet+s.digit(), 0)
	yes, no := &Chain{Name: "passed" + s.digit()}, &Chain{Name: "refused" + s.digit()}
	yes.Add("", begins, seen)
	yes.Add("", begins, flow.refresh(yes.Name, 0))
	yes.Add("", accept())
	no.Add("", flow.refresh(no.Name, 0))
	no.Add("", s.key(own).notIn(alertSet+s.digit()), drop())
	no.Add("", seen)
	no.Add("", accept())
	return []*Chain{s.clientChain("", nil), yes, no}
}
