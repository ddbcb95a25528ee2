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

// event decodes one message. An event in another program's table keeps the packet's previous stage.
func (p *tracePart) event(family nft.Family, body []byte) (e traceEvent, ok bool) {
	var kind, id uint32
	var handle uint64
	verdict := int32(1)
	policy := int32(1)
	for at, v := range netlink.Attributes(body) {
		switch at {
		case nftaTraceTable:
			e.table = watch.FamilyName(byte(family)) + " " + netlink.Text(v)
		case nftaTraceChain:
			e.chain = netlink.Text(v)
		case nftaTraceHandle:
			handle = nft.BE64(v)
		case nftaTraceType:
			kind = nft.BE32(v)
		case nftaTraceID:
			id = nft.BE32(v)
		case nftaTraceNetworkHeader:
			e.dest = destination(v)
		case nftaTracePolicy:
			policy = int32(nft.BE32(v))
		case nftaTraceVerdict:
			if code := nft.Find(v, unix.NFTA_VERDICT_CODE); code != nil {
				verdict = int32(nft.BE32(code))
			}
		}
	}
	stage, ours := p.stages[e.table]
	if p.at == nft.AtNode && ours && (e.chain == ruleset.FromChain || e.chain == ruleset.ToChain) {
		return e, false // these chains see the packets of all interfaces
	}
	last, known := p.known[id]
	if ownStage, is := p.stages[e.table+" "+e.chain]; is && kind == traceByRule {
		stage, known = ownStage, true // this is the rule that turned tracing on
	} else if !ours && p.at == nft.AtNode {
		stage = onNode
	} else if !ours {
		stage = last
	}
	if !known {
		return e, false
	}
	p.known[id] = stage
	e.stage = stage
	e.ours = ours
	e.dropped = kind == traceByRule && verdict == 0 || kind == traceByPolicy && policy == 0 // NF_DROP
	e.rule = p.rule(e.table, e.chain, handle)
	e.dropped = e.dropped || strings.HasSuffix(e.rule.Text, ruleset.Discard().Text)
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
			if t.Family.String()+" "+t.Name == table {
				if c := t.Chain(chain); c != nil && i < len(c.Rules) {
					return *c.Rules[i]
				}
			}
		}
	}
	return nft.Rule{}
}
