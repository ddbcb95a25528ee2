package ruleset

import (
	"fmt"
	"sync"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// The chains of a filter. Those on the left belong to one workload, and those on the right are the same for all:
//
//	sent → query                   start
//	         → decide              read → step, decide_aliases → alias_read → alias_step, decide_rest → read_rest → step_rest
//	             → denied          send_back, reset_segment
//	                 → answer      set_name_errors
//	         → malformed
//
// Few rules lead to each, because the kernel validates a chain once for every path to it whenever the table gets a rule.
const (
	// QueryEntryChain selects the packets that a filter reads.
	QueryEntryChain = "sent"

	queryChain     = "query"
	decideChain    = "decide"
	deniedChain    = "denied"
	malformedChain = "malformed"

	startChain         = "start"
	decideAliasesChain = "decide_aliases"
	decideRestChain    = "decide_rest"
)

// queryRules builds the chains and sets of a filter that belong to one workload.
type queryRules struct {
	spec     Spec
	families []Family
	group    uint16 // the NFLOG group
	responds bool   // a denied query gets a response; otherwise it is dropped, or only logged
	host     string // the interface in a table that several share; else empty
}

// own returns the name of a chain or set of the workload.
func (q queryRules) own(name string) string {
	if q.host == "" {
		return name
	}
	return name + hostSeparator + q.host
}

// selectQueries adds the rules that select queries to a base chain: those to port 53 of any address, and those to the
// target ports of the workload's resolvers.
func (q queryRules) selectQueries(t *nft.Table, c *nft.Chain) {
	if q.spec.Queries.WideOffsets {
		c.Add("it could overwrite a question", q.families[0].IsFamily(), earlyFragment(), IsL4(identity.UDP), GoTo(q.own(malformedChain)))
	}
	c.Add("", isPort(DstPort("th"), identity.DNSPort), GoTo(q.own(queryChain)))
	for _, s := range q.families {
		for _, set := range s.targetPortSets(q.spec) {
			set.Name = q.own(set.Name)
			t.Sets = append(t.Sets, set)
			for _, port := range q.spec.targetPorts() {
				c.Add("", isPort(DstPort("th"), port), s.Key(s.DstAddr(), DstPort("th")).In(set.Name), GoTo(q.own(queryChain)))
			}
		}
	}
}

// addChains adds the chains that follow the base chains.
func (q queryRules) addChains(t *nft.Table) {
	denied := &nft.Chain{Name: q.own(deniedChain)}
	malformed := &nft.Chain{Name: q.own(malformedChain)}
	t.Chains = append(t.Chains, q.queryChain(), q.decideChain(), denied, malformed)
	for _, c := range []*nft.Chain{denied, malformed} {
		c.Add("", AtMost(queryLogsPerSecond), logToGroup(PrefixQuery, q.group, QuerySnapLen))
	}

	if q.responds {
		q.responseRules(denied.Add)
		t.Sets = append(t.Sets, q.answeredSets()...)
		t.Chains = append(t.Chains, q.answerSegmentChain())
	}
	for _, c := range []*nft.Chain{denied, malformed} {
		if RefusesQueries(q.spec) {
			c.Add("", Drop())
		} else {
			c.Add("", setState(0))
		}
	}
}

// queryChain checks the headers of a packet.
func (q queryRules) queryChain() *nft.Chain {
	c := &nft.Chain{Name: q.own(queryChain)}
	malformed := GoTo(q.own(malformedChain))
	for _, s := range q.families {
		c.Add("decided by the first fragment", s.IsFamily(), s.laterFragment(), Accept())

		// The fragments of a datagram are one query, but those of a segment may have any number.
		unreadable := []nft.Clause{s.IsFamily(), s.firstFragment()}
		if q.spec.Queries.WideOffsets {
			unreadable = append(unreadable, IsNotL4(identity.UDP))
		}
		c.Add("", append(unreadable, malformed)...)
	}

	const tcpURG = 0x20
	if q.responds {
		q.answeredRules(c.Add)
	}
	c.Add("it would remove a byte", tcpFlags("tcp flags urg", tcpURG, 0, expr.CmpOpNeq), malformed)
	c.Add("", JumpTo(startChain))
	c.Add("", inState(dnsmatch.Denied), malformed)
	c.Add("", GoTo(q.own(decideChain)))
	return c
}

// decideChain reads a packet, and passes it if the automaton accepts it.
func (q queryRules) decideChain() *nft.Chain {
	c := &nft.Chain{Name: q.own(decideChain)}
	c.Add("", JumpTo(readChain))
	if q.spec.Queries.Aliases != nil {
		c.Add("", inState(dnsmatch.Refused), JumpTo(decideAliasesChain))
	}
	if q.spec.Queries.WideOffsets {
		c.Add("", hasByte(beyondRead), JumpTo(decideRestChain))
	} else {
		c.Add("too long", hasByte(beyondRead), setState(dnsmatch.Denied))
	}
	c.Add("", hasStateBit(dnsmatch.Accepting), setState(0), Accept())
	c.Add("", hasStateBit(dnsmatch.Scanning), IsL4(identity.UDP), setState(0), Accept())
	for _, s := range q.families {
		c.Add("a part of a datagram cannot be answered", s.IsFamily(), s.firstFragment(), GoTo(q.own(malformedChain)))
	}
	if q.host == "" {
		c.Add("", GoTo(deniedChain))
		return c
	}

	// The kernel empties the maps of a table that it deletes while packets are still being read. And a later interface of
	// the same name, on which the chain would also run, belongs to another workload.
	c.Add("", hasList(), GoTo(q.own(deniedChain)))
	c.Add("the filter is being removed", setState(0))
	return c
}

// addNameChains adds the chains that read a packet with the automaton of the allowed names.
func addNameChains(t *nft.Table, r reader, wideOffsets bool) {
	t.Sets = append(t.Sets, r.maps...)
	t.Chains = append(t.Chains, firstStateChain(), r.chain, r.step)
	if !wideOffsets {
		return
	}
	long := &nft.Chain{Name: decideRestChain}
	long.Add("", inState(dnsmatch.Refused), lengthAtMost(QuerySnapLen), Return())
	long.Add("", JumpTo(restChain))
	long.Add("NXDOMAIN would answer the allowed queries before it", inState(dnsmatch.Refused), setState(dnsmatch.Denied))
	t.Chains = append(append(t.Chains, long, r.stepChain(restStepChain)), restChains()...)
}

// addAliasChains adds the chains that read a refused packet again, with the automaton of the aliases.
func addAliasChains(t *nft.Table, r reader) {
	c := &nft.Chain{Name: decideAliasesChain}
	c.Add("", JumpTo(startChain))
	c.Add("", JumpTo(r.chain.Name))
	c.Add("", inState(dnsmatch.Refused), Return())
	// The rest is read with the automaton of the allowed names, which shares only these states.
	c.Add("", hasByte(beyondRead), lacksStateBits(dnsmatch.AfterQuestion), setState(dnsmatch.Denied))
	t.Sets = append(t.Sets, r.maps...)
	t.Chains = append(t.Chains, c, r.chain, r.step)
}

// firstStateChain chooses the automaton's first state, which is Denied for a datagram that is no standard query. It
// passes other protocols, and segments without data.
var firstStateChain = sync.OnceValue(func() *nft.Chain {
	c := &nft.Chain{Name: startChain}
	standardQuery := maskedBytes(dnsFlagsAt, []byte{0xf8}, 0)
	// An IXFR query has an authority record.
	oneQuestion := maskedBytes(dnsFlagsAt+2, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xfe, 0xff, 0xfc}, 0, 1, 0, 0, 0, 0, 0, 0)
	c.Add("", IsL4(identity.UDP), standardQuery, oneQuestion, setState(dnsmatch.Name), Return())
	c.Add("", IsL4(identity.UDP), setState(dnsmatch.Denied), Return())

	c.Add("", IsNotL4(identity.TCP), Accept())
	c.Add("it has no meaning without the flag", hasUrgentPointer(), overwrite(currentByteAt, tcpChecksumAt, 0, 0))
	for words := 5; words <= 15; words++ {
		c.Add("", tcpHeaderSize(4*words), hasByte(4*words), setState(dnsmatch.Stream(4*words-firstRead)), Return())
	}
	c.Add("", Accept())
	return c
})

// hasUrgentPointer matches the segments whose byte at currentByteAt is not zero.
func hasUrgentPointer() nft.Clause {
	f := transportField(currentByteAt, 1)
	return nft.Clause{Text: f.Text + " != 0x0", Exprs: []expr.Any{f.Load(1), Unequal(0)}}
}

// firstFragment matches the first fragment of a packet. Earlier clauses must have excluded later fragments and the other
// family.
func (s Family) firstFragment() nft.Clause {
	if s.V6 {
		return moreFragments()
	}
	return inFragments()
}

// earlyFragment matches the later IPv4 fragments that begin where a first one has its question. No link in use needs
// them. IPv6 has no such rule, because its receivers must discard fragments that overlap (RFC 5722).
func earlyFragment() nft.Clause {
	const last = beyondRead / 8
	return nft.Clause{
		Text: fmt.Sprintf("@nh,48,16 & 0x1fff >= 0x1 @nh,48,16 & 0x1fff <= %#x", last),
		Exprs: []expr.Any{
			payload(expr.PayloadBaseNetworkHeader, 6, 2), Mask(0x1f, 0xff), &expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: []byte{0, 1}},
			payload(expr.PayloadBaseNetworkHeader, 6, 2), Mask(0x1f, 0xff), &expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: []byte{0, last}},
		},
	}
}
