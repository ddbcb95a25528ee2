package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
)

// NodeLink describes an interface of the node.
type NodeLink struct {
	Name     string
	Received uint64 // bytes received; on the host's end of a veth, that is what the container sent
	Sent     uint64
	XDP      bool // an XDP program processes incoming frames before nftables
	Port     bool // the interface is a port of a bridge or bond
}

// NodeLinks lists the interfaces of the caller's namespace by ifindex.
func NodeLinks() (map[int]NodeLink, error) {
	out := map[int]NodeLink{}
	reset := func() { clear(out) }
	err := nodeList(unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg), reset, func(m netlink.Message) {
		if m.Kind == unix.RTM_NEWLINK && len(m.Body) >= unix.SizeofIfInfomsg {
			index := int32(binary.NativeEndian.Uint32(m.Body[4:]))
			out[int(index)] = nodeLink(m.Body[unix.SizeofIfInfomsg:])
		}
	})
	return out, err
}

// NodeAddr is an address of the node.
type NodeAddr struct {
	netip.Addr
	Link int // ifindex
}

// NodeAddrs lists the addresses of the caller's namespace.
func NodeAddrs() ([]NodeAddr, error) {
	var out []NodeAddr
	reset := func() { out = nil }
	err := nodeList(unix.RTM_GETADDR, make([]byte, unix.SizeofIfAddrmsg), reset, func(m netlink.Message) {
		if m.Kind != unix.RTM_NEWADDR || len(m.Body) < unix.SizeofIfAddrmsg {
			return
		}
		if a := netlink.Address(m.Body[unix.SizeofIfAddrmsg:]); a.IsValid() {
			out = append(out, NodeAddr{a.Unmap(), int(binary.NativeEndian.Uint32(m.Body[4:]))})
		}
	})
	return out, err
}

// nodeList dumps an rtnetlink list. It retries if the list changes meanwhile, which is normal on a busy node. It calls
// reset before each attempt.
func nodeList(kind uint16, body []byte, reset func(), each func(netlink.Message)) error {
	const tries = 50
	fd, err := netlink.Open(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	defer unix.Close(fd)
	for try := uint32(1); ; try++ {
		reset()
		err := netlink.List(fd, kind, body, try, each)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) || try == tries {
			return fmt.Errorf("list interfaces: %w", err)
		}
		time.Sleep(time.Duration(try-1) * time.Millisecond)
	}
}

func nodeLink(attributes []byte) (l NodeLink) {
	const receivedAt, sentAt = 16, 24 // the offsets of rx_bytes and tx_bytes in struct rtnl_link_stats64
	for kind, v := range netlink.Attributes(attributes) {
		switch {
		case kind == unix.IFLA_IFNAME:
			l.Name = nft.CString(v)
		case kind == unix.IFLA_STATS64 && len(v) >= sentAt+8:
			l.Received = binary.NativeEndian.Uint64(v[receivedAt:])
			l.Sent = binary.NativeEndian.Uint64(v[sentAt:])
		case kind == unix.IFLA_XDP:
			l.XDP = watch.XDP(v) != 0
		case kind == unix.IFLA_MASTER && len(v) == 4:
			l.Port = binary.NativeEndian.Uint32(v) != 0
		}
	}
	return l
}

// IngressPrograms counts the BPF programs that see an interface's incoming frames before nftables does.
func IngressPrograms(index int) (int, error) { return watch.IngressPrograms(index) }
