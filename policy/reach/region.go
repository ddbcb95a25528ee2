package reach

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// point encodes a protocol and a port or ICMP type as one number.
type point uint32

func at(p identity.Protocol, port uint16) point { return point(p)<<16 | point(port) }

func (x point) protocol() identity.Protocol { return identity.Protocol(x >> 16) }
func (x point) port() uint16                { return uint16(x) }

const last = point(255)<<16 | 0xffff

// span is an inclusive range of points.
type span struct{ low, high point }

// region is a sorted list of spans that neither overlap nor touch.
type region []span

var everything = region{{0, last}}

// spanOf returns the span of an entry.
func spanOf(e policy.Entry) span {
	switch {
	case e.EndProtocol != 0:
		return span{at(e.Protocol, 0), at(e.EndProtocol, 65535)}
	case e.Protocol == identity.AnyProtocol:
		return everything[0]
	}
	return span{at(e.Protocol, e.Port), at(e.Protocol, e.EndPort)}
}

// union sorts and merges spans in place.
func union(spans []span) region {
	if len(spans) < 2 {
		return spans
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.low, b.low) })
	out := spans[:1]
	for _, s := range spans[1:] {
		if end := &out[len(out)-1]; s.low <= end.high+1 {
			end.high = max(end.high, s.high)
		} else {
			out = append(out, s)
		}
	}
	return out
}

// and returns the intersection.
func (r region) and(o region) region {
	var out region
	for i, j := 0, 0; i < len(r) && j < len(o); {
		low := max(r[i].low, o[j].low)
		high := min(r[i].high, o[j].high)
		if low <= high {
			out = append(out, span{low, high})
		}
		if r[i].high < o[j].high {
			i++
		} else {
			j++
		}
	}
	return out
}

// without returns the points of r that are not in o.
func (r region) without(o region) region {
	var out region
	j := 0
	for _, s := range r {
		for j < len(o) && o[j].high < s.low {
			j++
		}
		from := s.low
		done := false
		for k := j; k < len(o) && o[k].low <= s.high; k++ {
			if o[k].low > from {
				out = append(out, span{from, o[k].low - 1})
			}
			if o[k].high >= s.high {
				done = true
				break
			}
			from = max(from, o[k].high+1)
		}
		if !done {
			out = append(out, span{from, s.high})
		}
	}
	return out
}

func (r region) equal(o region) bool { return slices.Equal(r, o) }

// The regions of ICMP and ICMPv6. Each matches no packet of the other address family.
var (
	icmp4 = region{{at(identity.ICMP, 0), at(identity.ICMP, 65535)}}
	icmp6 = region{{at(identity.ICMPv6, 0), at(identity.ICMPv6, 65535)}}
)

// protocols are the named protocols, in order of output.
var protocols = []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP, identity.ICMP, identity.ICMPv6}

// sample returns a point in the region, of a named protocol if possible.
func (r region) sample() (identity.Protocol, uint16) {
	for _, p := range protocols {
		low := uint16(1)
		if p.IsICMP() {
			low = 0
		}
		if in := r.and(region{{at(p, low), at(p, 65535)}}); len(in) > 0 {
			return p, in[0].low.port()
		}
	}
	for _, s := range r {
		if p := s.high.protocol(); p != identity.AnyProtocol {
			return p, 0
		}
	}
	return identity.TCP, 1
}

// maxRanges limits the number of ranges listed in a description.
const maxRanges = 8

// String describes the region: "TCP/80, UDP/53-54", "everything", "everything but TCP/80".
func (r region) String() string {
	if len(r) == 0 {
		return "nothing"
	}
	complement := everything.without(withBothICMP(r))
	switch {
	case len(complement) == 0:
		return "everything"
	case len(r.names()) > len(complement.names())+1:
		return "everything but " + complement.list()
	}
	return r.list()
}

// withBothICMP adds the other family's ICMP to a region that contains all ICMP of one family,
// because a packet never carries the ICMP version of the other family.
func withBothICMP(r region) region {
	if r.and(icmp4).equal(icmp4) || r.and(icmp6).equal(icmp6) {
		return union(slices.Concat(r, icmp4, icmp6))
	}
	return r
}

func (r region) list() string {
	names := r.names()
	if len(names) > maxRanges {
		return fmt.Sprintf("%s and %d more ranges", strings.Join(names[:maxRanges], ", "), len(names)-maxRanges)
	}
	return strings.Join(names, ", ")
}

// names returns the ranges of each named protocol, followed by the other protocols.
func (r region) names() []string {
	var out []string
	unnamed := r
	for _, p := range protocols {
		whole := region{{at(p, 0), at(p, 65535)}}
		for _, s := range r.and(whole) {
			out = append(out, rangeName(p, s.low.port(), s.high.port()))
		}
		unnamed = unnamed.without(whole)
	}
	others := map[identity.Protocol]bool{}
	for _, s := range unnamed {
		for p := int(s.low.protocol()); p <= int(s.high.protocol()); p++ {
			others[identity.Protocol(p)] = true
		}
	}
	if len(others) > 3 {
		return append(out, "other protocols")
	}
	for _, p := range slices.Sorted(maps.Keys(others)) {
		out = append(out, "protocol "+fmt.Sprint(uint8(p)))
	}
	return out
}

// rangeName formats a range. No connection has port 0, so 1 to 65535 means every port.
func rangeName(p identity.Protocol, low, high uint16) string {
	switch {
	case p.IsICMP() && low == 0 && high >= 255:
		return p.String()
	case p.IsICMP() && low == high:
		return fmt.Sprintf("%s/%d", p, low)
	case low <= 1 && high == 65535:
		return p.String() + " (every port)"
	case low == high:
		return fmt.Sprintf("%s/%d", p, low)
	}
	return fmt.Sprintf("%s/%d-%d", p, max(low, 1), high)
}
