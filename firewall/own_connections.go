package firewall

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// withOtherEnds removes from a list the connections of the namespace with itself, which no policy governs. It asks the
// kernel for the addresses, because a spec lacks those that the workload has added.
func (ns *Namespace) withOtherEnds(sockets []sockdiag.Socket) ([]sockdiag.Socket, error) {
	sockets = slices.DeleteFunc(sockets, func(s sockdiag.Socket) bool {
		return s.Remote.Addr().IsLoopback() || s.Remote.Addr() == s.Local.Addr()
	})
	if len(sockets) == 0 {
		return nil, nil
	}

	h, err := netlink.NewHandleAt(netns.NsHandle(ns.file.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	addrs, err := h.AddrList(nil, netlink.FAMILY_ALL)
	// A workload that keeps changing its addresses interrupts every dump. That must not keep its denied connections open.
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, err
	}
	own := map[netip.Addr]bool{}
	for _, a := range addrs {
		addr, _ := netip.AddrFromSlice(a.IP)
		own[addr.Unmap()] = true
	}
	return slices.DeleteFunc(sockets, func(s sockdiag.Socket) bool { return own[s.Remote.Addr()] }), nil
}
