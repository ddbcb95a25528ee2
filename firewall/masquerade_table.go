package firewall

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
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
		sent.Add("", s.key(s.addr(false)).in(heldSet+s.digit()), goTo("client"+s.digit()))
	}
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
	a, n := s.addrPart(), policy.Ingress.String()+s.digit()
	icmp := ICMPType
	if s.v6 {
		icmp = ICMPv6Type
	}
	flow := Key{a, InetProto, InetService, a}
	var out []*Set
	for _, name := range []string{heldSet, judgedSet, openSet, alertSet} {
		out = append(out, &Set{Name: name + s.digit(), Key: Key{a}})
	}
	out = append(out, &Set{Name: itselfSet + s.digit(), Key: Key{a, a}})
	for _, deny := range []string{"", denySuffix} {
		out = append(out, &Set{Name: n + deny, Key: flow}, &Set{Name: n + deny + "_any", Key: Key{a, a}},
			&Set{Name: n + deny + "_nets", Key: flow, Interval: true}, &Set{Name: n + deny + "_icmp", Key: Key{a, icmp, a}, Interval: true})
	}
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

func (s ruleFamily) masqueradeChains() []*Chain {
	own, n := s.addr(false), policy.Ingress.String()+s.digit()
	flow := s.key(own, protocolField(), port(false, "th"), s.client())
	pair, typed := s.key(own, s.client()), s.key(own, s.typeField(), s.client())
	passed, refused := goTo("passed"+s.digit()), goTo("refused"+s.digit())
	c := &Chain{Name: "client" + s.digit()}
	c.Add("", s.key(own).notIn(judgedSet+s.digit()), passed)
	c.Add("", flow.in(n), passed)
	icmp := isL4(s.icmp())
	for _, deny := range []struct {
		suffix string
		then   nft.Clause
	}{{denySuffix, refused}, {"", passed}} {
		if deny.suffix != "" {
			c.Add("", flow.in(n+denySuffix), deny.then)
			c.Add("", pair.in(itselfSet+s.digit()), passed)
		}
		c.Add("", pair.in(n+deny.suffix+"_any"), deny.then)
		c.Add("", flow.in(n+deny.suffix+"_nets"), deny.then)
		c.Add("", icmp, typed.in(n+deny.suffix+"_icmp"), deny.then)
	}
	c.Add("", s.key(own).in(openSet+s.digit()), passed)
	c.Add("", refused)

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
	return []*Chain{c, yes, no}
}
