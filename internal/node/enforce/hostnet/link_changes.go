package hostnet

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// linkEventBuffer is the size of the kernel's buffer, in bytes. An overflow is counted as a link change.
const linkEventBuffer = 64 << 10

// watchLinks counts link changes until ctx ends, so that interface names are read only after a change.
func (hn *Monitor) watchLinks(ctx context.Context) error {
	defer hn.linkChanges.Store(0)
	s, err := netlink.Listen("", unix.NETLINK_ROUTE, linkEventBuffer)
	if err == nil {
		defer s.Close()
		err = s.Control(func(fd int) error {
			return unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, unix.RTNLGRP_LINK)
		})
	}
	if err == nil {
		hn.linkChanges.Store(1)
		err = s.Run(ctx, make([]byte, netlink.ReadSize), func([]byte, error) { hn.linkChanges.Add(1) })
	}
	if err != nil {
		hn.log.Warn("polling the node's interface names every second", "err", err)
	}
	return nil
}
