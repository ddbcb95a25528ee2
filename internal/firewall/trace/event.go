package trace

import (
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
)

// Constants from nft_trace_attributes and nft_trace_types in uapi/linux/netfilter/nf_tables.h.
const (
	nftMsgTrace = 17

	nftaTraceTable         = 1
	nftaTraceChain         = 2
	nftaTraceHandle        = 3
	nftaTraceType          = 4
	nftaTraceVerdict       = 5
	nftaTraceID            = 6
	nftaTraceNetworkHeader = 8
	nftaTracePolicy        = 16

	traceByPolicy = 1 // the chain's policy decided
	traceByRule   = 3
)

// Verdicts, from uapi/linux/netfilter.h.
const (
	nfDrop   = 0
	nfAccept = 1
)

// traceEvent is a rule that the probe matched, or a chain's policy.
type traceEvent struct {
	stage   Stage
	table   string // family and name
	chain   string
	rule    nft.Rule // zero for a policy and for other programs' rules
	ours    bool     // the table is a workload's or its guard
	dropped bool
	dest    netip.Addr // the packet's destination; only the first event of a base chain has it
}

// read returns the probe's events since the last call. It skips those of packets that other programs trace.
func (p *tracePart) read() ([]traceEvent, error) {
	var out []traceEvent
	err := p.capture.Receive(func(m netlink.Message) bool {
		if m.Kind == unix.NFNL_SUBSYS_NFTABLES<<8|nftMsgTrace && len(m.Body) >= nft.GenSize {
			if e, ok := p.event(nft.Family(m.Body[0]), m.Body[nft.GenSize:]); ok {
				out = append(out, e)
			}
		}
		return true
	})
	return out, err
}

// traceMessage has the attributes of a trace message that an event is derived from.
type traceMessage struct {
	traceEvent        // only table, chain and dest are set
	kind       uint32 // traceByPolicy, traceByRule or another type
	id         uint32 // identifies the packet
	handle     uint64 // identifies the rule
	verdict    int32  // of the rule
	policy     int32  // of the chain
}

func parseTraceMessage(family nft.Family, body []byte) traceMessage {
	m := traceMessage{verdict: nfAccept, policy: nfAccept}
	for attr, v := range netlink.Attributes(body) {
		switch attr {
		case nftaTraceTable:
			m.table = watch.FamilyName(byte(family)) + " " + netlink.Text(v)
		case nftaTraceChain:
			m.chain = netlink.Text(v)
		case nftaTraceHandle:
			m.handle = nft.BE64(v)
		case nftaTraceType:
			m.kind = nft.BE32(v)
		case nftaTraceID:
			m.id = nft.BE32(v)
		case nftaTraceNetworkHeader:
			m.dest = destination(v)
		case nftaTracePolicy:
			m.policy = int32(nft.BE32(v))
		case nftaTraceVerdict:
			if code := nft.Find(v, unix.NFTA_VERDICT_CODE); code != nil {
				m.verdict = int32(nft.BE32(code))
			}
		}
	}
	return m
}

// drops reports whether the rule or the policy dropped the packet.
func (m traceMessage) drops() bool {
	switch m.kind {
	case traceByRule:
		return m.verdict == nfDrop
	case traceByPolicy:
		return m.policy == nfDrop
	}
	return false
}

// event decodes one message, and records the stage that its packet has reached. An event in another program's table
// keeps the packet's previous stage.
func (p *tracePart) event(family nft.Family, body []byte) (e traceEvent, ok bool) {
	m := parseTraceMessage(family, body)
	e = m.traceEvent
	tableStage, ours := p.tableStages[m.table]
	sharedHook := m.chain == ruleset.FromChain || m.chain == ruleset.ToChain
	if p.at == nft.AtNode && ours && sharedHook {
		return e, false // these chains see the packets of all interfaces
	}
	previousStage, isProbe := p.packetStages[m.id]
	chainStage, inTraceChain := p.chainStages[m.table+" "+m.chain]
	switch {
	case inTraceChain && m.kind == traceByRule: // this is the rule that turned tracing on
		e.stage = chainStage
	case !isProbe:
		return e, false
	case ours:
		e.stage = tableStage
	case p.at == nft.AtNode:
		e.stage = onNode
	default:
		e.stage = previousStage
	}
	p.packetStages[m.id] = e.stage
	e.ours = ours
	e.rule = p.rule(m.table, m.chain, m.handle)
	e.dropped = m.drops() || strings.HasSuffix(e.rule.Text, ruleset.Discard().Text)
	return e, true
}

// destination reads the destination address of an IP header.
func destination(header []byte) netip.Addr {
	switch {
	case len(header) >= 20 && header[0]>>4 == 4:
		return netip.AddrFrom4([4]byte(header[16:]))
	case len(header) >= 40 && header[0]>>4 == 6:
		return netip.AddrFrom16([16]byte(header[24:]))
	}
	return netip.Addr{}
}

// rule returns one of our rules by its handle, or the zero value.
func (p *tracePart) rule(table, chain string, handle uint64) nft.Rule {
	for i, h := range p.handles[table+" "+chain] {
		if h != handle {
			continue
		}
		for _, t := range p.filtering {
			if t.Family.String()+" "+t.Name != table {
				continue
			}
			if c := t.Chain(chain); c != nil && i < len(c.Rules) {
				return *c.Rules[i]
			}
		}
	}
	return nft.Rule{}
}
