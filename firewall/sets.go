package firewall

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// packing collects keys in one buffer, so that ten thousand of them cost a few allocations.
type packing struct {
	buf  []byte
	ends []int
}

func (p *packing) addr(a netip.Addr) {
	if a.Is4() {
		b := a.As4()
		p.buf = append(p.buf, b[:]...)
		return
	}
	b := a.As16()
	p.buf = append(p.buf, b[:]...)
}

func (p *packing) proto(n uint8) { p.buf = append(p.buf, n, 0, 0, 0) }

func (p *packing) port(n uint16) { p.buf = append(p.buf, byte(n>>8), byte(n), 0, 0) }

func (p *packing) done() { p.ends = append(p.ends, len(p.buf)) }

// keys cuts the buffer and sorts: exact keys, or pairs of first and last for intervals.
func (p *packing) keys(interval bool) []Element {
	all, at := string(p.buf), 0
	if len(p.ends) == 0 {
		return nil
	}
	out := make([]Element, 0, len(p.ends))
	for i := 0; i < len(p.ends); i++ {
		e := Element{Key: all[at:p.ends[i]]}
		at = p.ends[i]
		if interval {
			i++
			e.End = all[at:p.ends[i]]
			at = p.ends[i]
		}
		out = append(out, e)
	}
	// Entries come sorted, so that there is mostly nothing to do.
	if !slices.IsSortedFunc(out, Element.Compare) {
		nft.SortElements(out)
	}
	return slices.Compact(out)
}

// hasBlocks says whether a list puts anything in the interval set of a family.
func (s ruleFamily) hasBlocks(l policy.List) bool {
	return l.Has(s.v6, policy.FormBlock)+l.Has(s.v6, policy.FormRange) > 0
}

// icmpInterval is an ICMP entry as an interval: its types are the ports, 0 to 65535 for all of them.
func icmpInterval(e policy.Entry) interval {
	b := interval{span: span{e.Peer.Masked().Addr(), nft.LastOf(e.Peer)}, protoLo: 1, protoHi: 1, portLo: e.Port, portHi: e.EndPort}
	if b.portLo == 0 && b.portHi >= 255 {
		b.portHi = 65535
	}
	return b
}

// Timeouts of what the sets remember.
const (
	deniedTime   = DeniedTimeout * time.Second
	answerTime   = UDPTimeout * time.Second
	udpCacheTime = UDPCacheTimeout * time.Second
	// synTime bounds how long a TCP SYN is remembered that no other segment follows, replyAllowedTime how
	// long a connection may be silent and still be answered by a server that may open none itself.
	synTime          = time.Minute
	replyAllowedTime = 24 * time.Hour
)

func (s ruleFamily) addrPart() Part {
	if s.v6 {
		return IPv6Addr
	}
	return IPv4Addr
}

// flowKey is peer . protocol . port.
func (s ruleFamily) flowKey() Key { return Key{s.addrPart(), InetProto, InetService} }

func (s ruleFamily) icmpKey() Key {
	if s.v6 {
		return Key{IPv6Addr, ICMPv6Type}
	}
	return Key{IPv4Addr, ICMPType}
}

// judged gives the static sets of a family: what both sides allow and deny.
func (s ruleFamily) judged(spec Spec, sides []judgedSide) []*Set {
	var out []*Set
	for _, side := range sides {
		out = append(out, s.allowed(side.dir, side.allowed)...)
		if has := spec.denies(side.dir, s.v6); has != 0 {
			out = append(out, s.denied(side.dir, has, side.denied)...)
		}
	}
	if spec.names() {
		out = append(out, s.nameSets()...)
	}
	return out
}

// allowed gives the sets of what a direction allows.
func (s ruleFamily) allowed(d policy.Direction, w *written) []*Set {
	n := d.String() + s.digit()
	return []*Set{
		{Name: n, Key: s.flowKey(), Source: s.from(w, holdsPorts)},
		{Name: n + "_any", Key: Key{s.addrPart()}, Source: s.from(w, holdsPeers), Comment: "every protocol and port"},
		{Name: n + "_nets", Key: s.flowKey(), Interval: true, Source: s.from(w, holdsBlocks)},
		{Name: n + "_icmp", Key: s.icmpKey(), Interval: true, Source: s.from(w, holdsTypes)},
	}
}

// replyAllowed remembers (peer, protocol, own port) of what came in, for the answers to it.
func (s ruleFamily) replyAllowed() *Set {
	return &Set{Name: "served" + s.digit(), Key: s.flowKey(), Dynamic: true, Size: ReplyAllowedSize, Timeout: answerTime,
		Comment: "peer . protocol . own port: may be answered"}
}

// remembered gives the dynamic sets of a namespace and family.
func (s ruleFamily) remembered() []*Set {
	var out []*Set
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		family := 4
		if s.v6 {
			family = 6
		}
		out = append(out,
			&Set{Name: SeenSet(d, family), Key: s.flowKey(), Dynamic: true, Size: SeenSize, Timeout: nftnames.SeenTime, Counted: true},
			&Set{Name: DeniedSet(d, family), Key: s.flowKey(), Dynamic: true, Size: DeniedSize, Timeout: deniedTime, Counted: true})
	}
	served := s.replyAllowed()
	clients := &Set{Name: "clients" + s.digit(), Key: Key{s.addrPart(), InetService, InetService}, Dynamic: true, Size: UDPPendingSize,
		Timeout: answerTime, Comment: "peer . peer's port . own port: may answer"}
	return append(out, served, spillSet(served), localPortsSet(served), clients, spillSet(clients), localPortsSet(clients),
		&Set{Name: udpCacheOut + s.digit(), Key: Key{s.addrPart(), InetService, InetService}, Dynamic: true, Size: UDPCacheSize,
			Timeout: udpCacheTime, Comment: "peer . peer's port . own port: datagrams that were let out"},
		&Set{Name: udpCacheIn + s.digit(), Key: Key{s.addrPart(), InetService}, Dynamic: true, Size: UDPCacheSize,
			Timeout: udpCacheTime, Comment: "peer . own port: datagrams that were let in"})
}
