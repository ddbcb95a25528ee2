package firewall

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// crossingBoundary removes from a list the connections that are routed through an internal interface, such as a
// tunnel, because policy does not apply to them. A connection whose route is unknown stays in the list.
func (ns *Namespace) crossingBoundary(spec Spec, sockets []sockdiag.Socket) []sockdiag.Socket {
	if len(spec.Boundary) == 0 || len(sockets) == 0 {
		return sockets
	}
	bridged := slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return i.Machine })
	h, err := netlink.NewHandleAt(netns.NsHandle(ns.file.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return sockets
	}
	defer h.Close()
	isInternal := func(s sockdiag.Socket) bool {
		if bridged && ruleset.OwnsAddr(spec, s.Local.Addr()) {
			return false // the route shows the bridge, not the interface behind it
		}
		fromLocal := &netlink.RouteGetOptions{SrcAddr: s.Local.Addr().AsSlice()}
		routes, err := h.RouteGetWithOptions(s.Remote.Addr().AsSlice(), fromLocal)
		return err == nil && len(routes) > 0 && !slices.Contains(spec.Boundary, routes[0].LinkIndex)
	}
	return slices.DeleteFunc(sockets, isInternal)
}

// addTranslated adds the incoming TCP connections to which the workload applies destination NAT, with their original
// ports. They terminate at a proxy's port or in a nested namespace, so no socket shows those ports. If connection
// tracking is unavailable, the list is left unchanged.
func (ns *Namespace) addTranslated(spec Spec, sockets *sockdiag.Sockets) {
	if !spec.Redirected {
		return
	}
	h, err := netlink.NewHandleAt(netns.NsHandle(ns.file.Fd()), unix.NETLINK_NETFILTER)
	if err != nil {
		return
	}
	defer h.Close()
	addrPort := func(ip net.IP, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(a.Unmap(), port)
	}
	for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		flows, _ := h.ConntrackTableList(netlink.ConntrackTable, family) // an interrupted dump returns partial results
		for _, f := range flows {
			local := addrPort(f.Forward.DstIP, f.Forward.DstPort)
			translated := local != addrPort(f.Reverse.SrcIP, f.Reverse.SrcPort)
			if f.Forward.Protocol == unix.IPPROTO_TCP && translated && ruleset.OwnsAddr(spec, local.Addr()) {
				remote := addrPort(f.Forward.SrcIP, f.Forward.SrcPort)
				sockets.Open = append(sockets.Open, sockdiag.Socket{Local: local, Remote: remote})
			}
		}
	}
}
