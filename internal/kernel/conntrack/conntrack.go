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

	attrOriginal, attrReply, attrProtoInfo, attrID, attrZone = 1, 2, 4, 12, 18 // enum ctattr_type
	tupleIP, tupleProto                                      = 1, 2            // enum ctattr_tuple
	ipSource4, ipDest4, ipSource6, ipDest6                   = 1, 2, 3, 4      // enum ctattr_ip
	protoNumber, protoSourcePort, protoDestPort              = 1, 2, 3         // enum ctattr_l4proto
	infoTCP, infoTCPState                                    = 1, 1            // enum ctattr_protoinfo, ctattr_protoinfo_tcp
	tcpTimeWait, tcpClose                                    = 7, 8            // enum tcp_conntrack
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
		err := netlink.Send(fd, netlink.AppendMessage(nil, msgDelete, unix.NLM_F_REQUEST|unix.NLM_F_ACK, uint32(i), []byte(c.key)))
		var errno unix.Errno
		if err == nil {
			err = netlink.Receive(fd, func(m netlink.Message) bool {
				errno, _ = m.Errno()
				return false
			})
		}
		if errno != 0 {
			err = errno
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete tracked connection from %s to %s: %w", c.Client, c.Dialed, err)
		}
	}
	return nil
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
	if !wanted(c) || !c.Client.IsValid() || !c.Dialed.IsValid() || !c.Backend.IsValid() {
		return c, false
	}
	if state := nft.Find(nft.Find(nft.Find(attrs, attrProtoInfo), infoTCP), infoTCPState); len(state) == 1 && (state[0] == tcpTimeWait || state[0] == tcpClose) {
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
