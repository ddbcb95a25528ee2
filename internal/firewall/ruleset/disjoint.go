package ruleset

import (
	"net/netip"
	"slices"
	"sort"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"go4.org/netipx"
)

// span is a range of addresses of one family, both ends included.
type span struct{ lo, hi netip.Addr }

// interval is a range of addresses, protocols and ports: one element of an interval set.
type interval struct {
	span
	protoLo, protoHi uint8
	portLo, portHi   uint16
}

func (b interval) protocols() (lo, hi int) { return int(b.protoLo), int(b.protoHi) }

func (b interval) ports() (lo, hi int) { return int(b.portLo), int(b.portHi) }

// disjoint returns non-overlapping intervals with the same coverage. The kernel rejects overlapping elements, or
// accepts them and then cannot delete them. Wider intervals absorb narrower ones, so the size of the result depends on
// the number of blocks and not on their nesting.
//
// Each interval must cover either every port or a single protocol.
func disjoint(intervals []interval) []interval {
	var everything []span               // every protocol and port
	var allPorts []interval             // every port of some protocols
	somePorts := map[uint8][]interval{} // by protocol
	for _, b := range intervals {
		switch {
		case b.portLo != 0 || b.portHi != 65535:
			somePorts[b.protoLo] = append(somePorts[b.protoLo], b)
		case b.protoLo == 0 && b.protoHi == 255:
			everything = append(everything, b.span)
		default:
			allPorts = append(allPorts, b)
		}
	}
	everything = union(everything)
	var out []interval
	for _, s := range everything {
		out = append(out, interval{s, 0, 255, 0, 65535})
	}
	protocols := segments(allPorts, interval.protocols)
	for _, seg := range protocols {
		for _, s := range subtract(seg.spans, everything) {
			out = append(out, interval{s, uint8(seg.lo), uint8(seg.hi), 0, 65535})
		}
	}
	for proto, list := range somePorts {
		covered := everything // the addresses that already have all ports of this protocol
		for _, seg := range protocols {
			if seg.lo <= int(proto) && int(proto) <= seg.hi {
				covered = union(slices.Concat(covered, seg.spans))
			}
		}
		for _, seg := range segments(list, interval.ports) {
			for _, s := range subtract(seg.spans, covered) {
				out = append(out, interval{s, proto, proto, uint16(seg.lo), uint16(seg.hi)})
			}
		}
	}
	return out
}

// segment is a range of ports, or of protocols, for which the same addresses are covered.
type segment struct {
	lo, hi int
	spans  []span
}

// segments divides the port or protocol axis at the ends of all intervals, and returns the addresses that are covered
// in each piece. Adjacent pieces with the same addresses are merged. bounds selects the axis. It sorts intervals in place.
func segments(intervals []interval, bounds func(interval) (lo, hi int)) []segment {
	sort.Slice(intervals, func(i, j int) bool {
		a, _ := bounds(intervals[i])
		b, _ := bounds(intervals[j])
		return a < b
	})
	var cuts []int // where a segment begins
	for _, b := range intervals {
		lo, hi := bounds(b)
		cuts = append(cuts, lo, hi+1)
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	var out []segment
	var active []interval // those that cover the current piece
	for i := 0; i+1 < len(cuts); i++ {
		from := cuts[i]
		to := cuts[i+1] - 1
		active = slices.DeleteFunc(active, func(b interval) bool {
			_, hi := bounds(b)
			return hi < from
		})
		for len(intervals) > 0 {
			if lo, _ := bounds(intervals[0]); lo > from {
				break
			}
			active = append(active, intervals[0])
			intervals = intervals[1:]
		}
		if len(active) == 0 {
			continue
		}
		spans := make([]span, len(active))
		for i, b := range active {
			spans[i] = b.span
		}
		spans = union(spans)
		if n := len(out); n > 0 && out[n-1].hi+1 == from && slices.Equal(out[n-1].spans, spans) {
			out[n-1].hi = to
			continue
		}
		out = append(out, segment{from, to, spans})
	}
	return out
}

// union sorts spans and joins those that overlap or touch.
func union(spans []span) []span {
	spans = slices.Clone(spans)
	slices.SortFunc(spans, func(a, b span) int { return a.lo.Compare(b.lo) })
	out := spans[:0]
	for _, s := range spans {
		if len(out) == 0 || !out[len(out)-1].reaches(s.lo) {
			out = append(out, s)
			continue
		}
		if last := &out[len(out)-1]; s.hi.Compare(last.hi) > 0 {
			last.hi = s.hi
		}
	}
	return out
}

// reaches reports whether no address lies between the end of the span and a.
func (s span) reaches(a netip.Addr) bool {
	next := s.hi.Next() // invalid for the highest address
	return !next.IsValid() || a.Compare(next) <= 0
}

// subtract returns the parts of a that are not in b. Both must be results of union.
func subtract(a, b []span) []span {
	var out []span
	for _, s := range a {
		for len(b) > 0 && b[0].hi.Compare(s.lo) < 0 {
			b = b[1:]
		}
		hasRemainder := true
		for _, t := range b {
			if t.lo.Compare(s.hi) > 0 {
				break
			}
			if t.lo.Compare(s.lo) > 0 {
				out = append(out, span{s.lo, t.lo.Prev()})
			}
			if t.hi.Compare(s.hi) >= 0 {
				hasRemainder = false
				break
			}
			s.lo = t.hi.Next()
		}
		if hasRemainder {
			out = append(out, s)
		}
	}
	return out
}

// intervalOf returns the interval of an entry for a protocol other than ICMP.
func intervalOf(p netip.Prefix, proto identity.Protocol, from, to uint16) interval {
	b := interval{span: span{p.Masked().Addr(), netipx.PrefixLastIP(p)}, portLo: from, portHi: to}
	if proto == identity.AnyProtocol {
		b.protoHi = 255
		b.portLo = 0
		b.portHi = 65535
		return b
	}
	b.protoLo = uint8(proto)
	b.protoHi = uint8(proto)
	if !proto.HasPorts() {
		b.portLo = 0
		b.portHi = 65535
	}
	return b
}
