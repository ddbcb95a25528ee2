// Package conntrack lists and deletes the connections that the node tracks.
//
// It decodes only the two address tuples and discards other entries as they arrive, because a node may track a million
// connections. Source: uapi/linux/netfilter/nfnetlink_conntrack.h.
package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

const (
	msgGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	msgDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	headerSize = 4 // struct nfgenmsg

	// enum ctattr_type
	attrOriginal  = 1
	attrReply     = 2
	attrProtoInfo = 4
	attrID        = 12
	attrZone      = 18

	// enum ctattr_tuple
	tupleIP    = 1
	tupleProto = 2

	// enum ctattr_ip
	ipSource4 = 1
	ipDest4   = 2
	ipSource6 = 3
	ipDest6   = 4

	// enum ctattr_l4proto
	protoNumber     = 1
	protoSourcePort = 2
	protoDestPort   = 3

	infoTCP      = 1 // enum ctattr_protoinfo
	infoTCPState = 1 // enum ctattr_protoinfo_tcp

	// enum tcp_conntrack
	tcpTimeWait = 7
	tcpClose    = 8
)

// Connection is an open connection.
type Connection struct {
	Protocol uint8
	Client   netip.AddrPort
	Dialed   netip.AddrPort // the destination before translation
	Backend  netip.AddrPort // the destination after translation
	Source   netip.AddrPort // the source after translation

	key string // the body of the netlink request that deletes this entry
}

// Translated calls f for each translated connection of the caller's network namespace.
func Translated(f func(Connection)) error { return list(Connection.translated, f) }

// TCP calls f for each TCP connection of the caller's network namespace.
func TCP(f func(Connection)) error {
	return list(func(c Connection) bool { return c.Protocol == unix.IPPROTO_TCP }, f)
}

// translated compares the tuples, because IPVS does not set the DNAT status bit.
func (c Connection) translated() bool { return c.Dialed != c.Backend || c.Client != c.Source }

func list(wanted func(Connection) bool, f func(Connection)) error {
	fd, err := open()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	err = netlink.List(fd, msgGet, make([]byte, headerSize), 1, func(m netlink.Message) {
		if c, ok := decode(m.Body, wanted); ok {
			f(c)
		}
	})
	if err != nil {
		return fmt.Errorf("list tracked connections: %w", err)
	}
	return nil
}

// Delete removes connections from the table, so that their next packet is translated again. Missing ones are ignored.
func Delete(list []Connection) error {
	fd, err := open()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for i, c := range list {
		if err := deleteEntry(fd, uint32(i), c); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete tracked connection from %s to %s: %w", c.Client, c.Dialed, err)
		}
	}
	return nil
}

// deleteEntry sends one deletion and reads the kernel's response.
func deleteEntry(fd int, seq uint32, c Connection) error {
	request := netlink.AppendMessage(nil, msgDelete, unix.NLM_F_REQUEST|unix.NLM_F_ACK, seq, []byte(c.key))
	if err := netlink.Send(fd, request); err != nil {
		return err
	}
	var errno unix.Errno
	err := netlink.Receive(fd, func(m netlink.Message) bool {
		errno, _ = m.Errno()
		return false
	})
	if errno != 0 {
		return errno
	}
	return err
}

func open() (int, error) {
	fd, err := netlink.Open(unix.NETLINK_NETFILTER)
	if err != nil {
		return -1, fmt.Errorf("open conntrack socket: %w", err)
	}
	return fd, nil
}

// decode parses a conntrack entry. It returns false if the connection is closed or not wanted.
func decode(body []byte, wanted func(Connection) bool) (c Connection, ok bool) {
	if len(body) < headerSize {
		return c, false
	}
	attrs := body[headerSize:]
	original := nft.Find(attrs, attrOriginal)
	c.Protocol, c.Client, c.Dialed = decodeTuple(original)
	_, c.Backend, c.Source = decodeTuple(nft.Find(attrs, attrReply))
	hasPorts := c.Client.IsValid() && c.Dialed.IsValid() && c.Backend.IsValid()
	if !wanted(c) || !hasPorts || isClosedTCP(attrs) {
		return c, false
	}
	key := netlink.AppendAttribute([]byte{body[0], 0, 0, 0}, attrOriginal|unix.NLA_F_NESTED, original)
	for _, kind := range []uint16{attrID, attrZone} {
		if v := nft.Find(attrs, kind); v != nil {
			key = netlink.AppendAttribute(key, kind, v)
		}
	}
	c.key = string(key)
	return c, true
}

// isClosedTCP reports whether the attributes of an entry describe a TCP connection that has ended.
func isClosedTCP(attrs []byte) bool {
	tcpInfo := nft.Find(nft.Find(attrs, attrProtoInfo), infoTCP)
	state := nft.Find(tcpInfo, infoTCPState)
	return len(state) == 1 && (state[0] == tcpTimeWait || state[0] == tcpClose)
}

// decodeTuple parses one direction of an entry. The addresses are invalid for a protocol without ports.
func decodeTuple(tuple []byte) (protocol uint8, src, dst netip.AddrPort) {
	var from, to netip.Addr
	for kind, v := range netlink.Attributes(nft.Find(tuple, tupleIP)) {
		switch kind {
		case ipSource4, ipSource6:
			from, _ = netip.AddrFromSlice(v)
		case ipDest4, ipDest6:
			to, _ = netip.AddrFromSlice(v)
		}
	}
	for kind, v := range netlink.Attributes(nft.Find(tuple, tupleProto)) {
		switch {
		case kind == protoNumber && len(v) == 1:
			protocol = v[0]
		case kind == protoSourcePort && len(v) == 2:
			src = netip.AddrPortFrom(from, binary.BigEndian.Uint16(v))
		case kind == protoDestPort && len(v) == 2:
			dst = netip.AddrPortFrom(to, binary.BigEndian.Uint16(v))
		}
	}
	return protocol, src, dst
}
