package watch

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Offsets in struct rtmsg (uapi/linux/rtnetlink.h). struct fib_rule_hdr has its table at the same offset.
const (
	rtmFamily   = 0
	rtmDstLen   = 1
	rtmTable    = 4
	rtmProtocol = 5
	rtmType     = 7
	rtmFlags    = 8
)

// routeKey has the parts of a route that determine where it leads.
type routeKey struct {
	table uint32
	to    netip.Prefix
	via   netip.Addr // invalid if there is no gateway, or several
	link  int32
}

// route reads struct rtmsg and its attributes. It omits routes that result from an address, because the address is
// reported.
func (p *Snapshot) route(deleted bool, body []byte) (Change, bool) {
	if body[rtmFamily] != unix.AF_INET && body[rtmFamily] != unix.AF_INET6 {
		return Change{}, false
	}
	if binary.NativeEndian.Uint32(body[rtmFlags:])&unix.RTM_F_CLONED != 0 { // a cache entry
		return Change{}, false
	}
	r := parseRoute(body)
	if deleted {
		delete(p.routes, r)
		return Change{}, false
	}
	if _, known := p.routes[r]; known || p.isAutomatic(r, body[rtmType], body[rtmProtocol]) {
		return Change{}, false
	}
	if len(p.routes) < maxRoutes {
		p.routes[r] = struct{}{}
	}
	d := Detail{Action: RouteAdded, Prefix: r.to, Via: r.via}
	if r.link != 0 {
		d.Link = p.name(r.link)
	}
	if r.table != unix.RT_TABLE_MAIN && r.table != unix.RT_TABLE_LOCAL {
		d.Table = r.table
	}
	return d.change(Route, r.link), true
}

// parseRoute decodes the message of an IPv4 or IPv6 route.
func parseRoute(body []byte) routeKey {
	r := routeKey{table: uint32(body[rtmTable])}
	to := netip.IPv4Unspecified()
	if body[rtmFamily] == unix.AF_INET6 {
		to = netip.IPv6Unspecified()
	}
	for kind, v := range netlink.Attributes(body[unix.SizeofRtMsg:]) {
		switch {
		case kind == unix.RTA_DST:
			if a, ok := netip.AddrFromSlice(v); ok {
				to = a
			}
		case kind == unix.RTA_GATEWAY:
			r.via, _ = netip.AddrFromSlice(v)
		case kind == unix.RTA_OIF && len(v) == 4:
			r.link = int32(binary.NativeEndian.Uint32(v))
		case kind == unix.RTA_TABLE && len(v) == 4:
			r.table = binary.NativeEndian.Uint32(v)
		}
	}
	r.to = netip.PrefixFrom(to, int(body[rtmDstLen]))
	return r
}

// isAutomatic reports whether a route is automatic: to a local address or its network, to multicast or link-local
// destinations, or from a router advertisement.
func (p *Snapshot) isAutomatic(r routeKey, kind, protocol byte) bool {
	switch kind {
	case unix.RTN_LOCAL, unix.RTN_BROADCAST, unix.RTN_ANYCAST, unix.RTN_MULTICAST:
		return r.table == unix.RT_TABLE_LOCAL && protocol == unix.RTPROT_KERNEL
	}
	if r.via.IsValid() {
		return protocol == unix.RTPROT_RA && r.via.IsLinkLocalUnicast()
	}
	if protocol == unix.RTPROT_KERNEL && r.to.Bits() > 0 {
		return true // the kernel added the route for a new address, which is reported next
	}
	dst := r.to.Addr()
	linkLocal6 := dst.Is6() && dst.IsLinkLocalUnicast()
	if dst.IsMulticast() || linkLocal6 {
		return true
	}
	for a := range p.addresses {
		if a.link == r.link && a.prefix.Masked() == r.to {
			return true
		}
	}
	return false
}

// rule reads struct fib_rule_hdr and its attributes.
func (p *Snapshot) rule(deleted bool, body []byte) (Change, bool) {
	var priority uint32
	table := uint32(body[rtmTable])
	for kind, v := range netlink.Attributes(body[unix.SizeofRtMsg:]) {
		switch {
		case kind == unix.FRA_PRIORITY && len(v) == 4:
			priority = binary.NativeEndian.Uint32(v)
		case kind == unix.FRA_TABLE && len(v) == 4:
			table = binary.NativeEndian.Uint32(v)
		}
	}
	key := string(body)
	if deleted {
		delete(p.rules, key)
		return Change{}, false
	}
	if _, known := p.rules[key]; known {
		return Change{}, false
	}
	const maxRuleBytes = 256 // limits the memory of a remembered rule
	if len(p.rules) < maxRoutes && len(key) <= maxRuleBytes {
		p.rules[key] = struct{}{}
	}
	return Detail{Action: RuleAdded, Number: priority, Table: table}.change(Route, 0), true
}
