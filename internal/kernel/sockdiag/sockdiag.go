// Package sockdiag lists and closes the sockets of a network namespace with sock_diag(7).
package sockdiag

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Conn queries the sockets of one namespace. It is not safe for concurrent use.
type Conn struct {
	fd    int
	where string // names the namespace in errors
	seq   uint32 // the sequence number of the latest request
}

// Open returns a Conn for a namespace.
func Open(ns *os.File, where string) (*Conn, error) {
	d := &Conn{where: where}
	err := netns.EnterFile(ns, func() (err error) {
		d.fd, err = netlink.Open(unix.NETLINK_SOCK_DIAG)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open sock_diag socket in %s: %w", where, err)
	}
	return d, nil
}

// OpenPath returns a Conn for the namespace at path.
func OpenPath(path string) (*Conn, error) {
	ns, err := netns.Open(path)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return Open(ns, path)
}

func (d *Conn) Close() error { return unix.Close(d.fd) }

// Socket is one TCP connection. Addresses are unmapped and without zone.
type Socket struct {
	Local, Remote netip.AddrPort
	Family        uint8
	Origin        Origin   // set by [Conn.TCPWithOrigins]
	Confirmed     bool     // set by a caller that has a second, independent sign of Origin
	id            [48]byte // struct inet_diag_sockid
}

// Sockets are the TCP connections and the listening ports of a namespace.
type Sockets struct {
	Open      []Socket
	Listening map[uint16]bool
}

// TCP states (include/net/tcp_states.h), message types and structure sizes. A request selects states by a mask, in which
// each state is the number of a bit.
const (
	tcpEstablished = 1
	tcpSynSent     = 2
	tcpSynReceived = 3
	tcpFinWait2    = 5
	tcpTimeWait    = 6
	tcpClose       = 7
	tcpCloseWait   = 8
	tcpListen      = 10
	allStates      = 0xfff &^ (1<<tcpTimeWait | 1<<tcpClose)

	listTCP     = 18 // TCPDIAG_GETSOCK
	sockDestroy = 21

	diagMessage = 72 // struct inet_diag_msg
	sockIDSize  = 48 // struct inet_diag_sockid
)

// request encodes a netlink header and struct inet_diag_req_v2 (uapi/linux/inet_diag.h).
func (d *Conn) request(kind, flags uint16, family, protocol uint8, states uint32, id []byte) []byte {
	d.seq++
	b := binary.NativeEndian.AppendUint32([]byte{family, protocol, 0, 0}, states)
	return netlink.AppendMessage(nil, kind, flags|unix.NLM_F_REQUEST, d.seq, append(b, id...))
}

// query sends a request and calls f with each struct inet_diag_msg of the reply, including its attributes. It returns
// EINTR if the end of a dump was lost.
func (d *Conn) query(request []byte, f func(body []byte)) error {
	if err := netlink.Send(d.fd, request); err != nil {
		return err
	}
	flags := binary.NativeEndian.Uint16(request[6:])
	complete := flags&unix.NLM_F_DUMP == 0 // only a dump has an end marker
	var refused unix.Errno
	err := netlink.Receive(d.fd, func(m netlink.Message) bool {
		switch {
		case m.Seq != d.seq: // the response to another request
		case m.Kind == unix.NLMSG_DONE:
			complete = true
			if len(m.Body) >= 4 { // a dump reports its error here, for example that tcp_diag is missing
				refused = unix.Errno(max(0, -int32(binary.NativeEndian.Uint32(m.Body))))
			}
		case m.Kind == unix.NLMSG_ERROR:
			refused, _ = m.Errno()
		case len(m.Body) >= diagMessage:
			f(m.Body)
		}
		return true
	})
	switch {
	case refused != 0:
		return refused
	case err != unix.EAGAIN: // EAGAIN follows the last message
		return err
	case !complete:
		return unix.EINTR
	}
	return nil
}

// dump calls f for each IPv4 and IPv6 socket of a protocol that is in one of the states. label describes them in errors.
func (d *Conn) dump(label string, protocol uint8, states uint32, f func(body []byte)) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		anySocket := make([]byte, sockIDSize)
		request := d.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, protocol, states, anySocket)
		if err := d.query(request, f); err != nil {
			return fmt.Errorf("%s: list %s: %w", d.where, label, err)
		}
	}
	return nil
}

// dumpTCP is like dump for TCP sockets with their struct tcp_info. It uses the older struct inet_diag_req, which covers both
// families in one request, because each request makes the kernel walk the connections of the whole machine.
func (d *Conn) dumpTCP(label string, states uint32, f func(body []byte)) error {
	d.seq++
	const extensionsOffset, statesOffset = 3, 4 + sockIDSize
	body := make([]byte, statesOffset+8) // all other fields are zero
	body[extensionsOffset] = withTCPInfo
	binary.NativeEndian.PutUint32(body[statesOffset:], states)
	request := netlink.AppendMessage(nil, listTCP, unix.NLM_F_DUMP|unix.NLM_F_REQUEST, d.seq, body)
	if err := d.query(request, f); err != nil {
		return fmt.Errorf("%s: list %s: %w", d.where, label, err)
	}
	return nil
}

// TCP lists the connected, connecting and listening sockets.
func (d *Conn) TCP() (Sockets, error) {
	out := Sockets{Listening: map[uint16]bool{}}
	err := d.dumpTCP("sockets", allStates, out.add)
	return out, err
}

// add reads struct inet_diag_msg: family, state, timer, retransmits, and the socket's id.
func (t *Sockets) add(b []byte) {
	if b[1] == tcpListen {
		t.Listening[binary.BigEndian.Uint16(b[4:])] = true
		return
	}
	t.Open = append(t.Open, readSocket(b))
}

// readSocket decodes the start of struct inet_diag_msg. The socket's id begins with the local and remote port (2 bytes
// each), followed by the local and remote address (16 bytes each).
func readSocket(b []byte) Socket {
	s := Socket{Family: b[0], id: [48]byte(b[4:52])}
	id := s.id[:]
	addr := func(at int) netip.Addr {
		if s.Family == unix.AF_INET {
			return netip.AddrFrom4([4]byte(id[at : at+4]))
		}
		return netip.AddrFrom16([16]byte(id[at : at+16])).Unmap()
	}
	s.Local = netip.AddrPortFrom(addr(4), binary.BigEndian.Uint16(id))
	s.Remote = netip.AddrPortFrom(addr(20), binary.BigEndian.Uint16(id[2:]))
	return s
}

// AtOnce limits the sockets of one call of Destroy, so that an error for each fits in the receive buffer.
const AtOnce = 64

// Destroy closes up to AtOnce connections (CONFIG_INET_DIAG_DESTROY), moves those that it closed to the front of list,
// and returns their number. Connections that had already ended are not counted. The kernel works synchronously and
// replies only for failures.
func (d *Conn) Destroy(list []Socket) (n int, err error) {
	var b []byte
	first := d.seq + 1
	for _, s := range list {
		b = append(b, d.request(sockDestroy, 0, s.Family, unix.IPPROTO_TCP, allStates, s.id[:])...)
	}
	if err := netlink.Send(d.fd, b); err != nil {
		return 0, err
	}
	failed := make([]bool, len(list))
	receiveErr := netlink.Receive(d.fd, func(m netlink.Message) bool {
		i := int(m.Seq - first)
		if i < 0 || i >= len(list) || m.Kind != unix.NLMSG_ERROR {
			return true
		}
		if errno, _ := m.Errno(); errno != 0 {
			failed[i] = true
			if errno != unix.ENOENT && err == nil {
				err = fmt.Errorf("%s to %s: %w", list[i].Local, list[i].Remote, errno)
			}
		}
		return true
	})
	if receiveErr != unix.EAGAIN { // EAGAIN follows the last message
		err = errors.Join(err, receiveErr)
	}
	for i := range list {
		if !failed[i] {
			list[n], list[i] = list[i], list[n]
			n++
		}
	}
	return n, err
}

// Waiting calls f for each listening TCP socket and each unconnected UDP socket. The kernel does not have to walk the
// established connections for this.
func (d *Conn) Waiting(f func(protocol uint8, local netip.AddrPort)) error {
	list := func(protocol uint8, states uint32) error {
		return d.dump("waiting sockets", protocol, states, func(b []byte) { f(protocol, readSocket(b).Local) })
	}
	if err := list(unix.IPPROTO_TCP, 1<<tcpListen); err != nil {
		return err
	}
	return list(unix.IPPROTO_UDP, 1<<tcpClose)
}

// Owner returns the inode and the user of a socket. A UDP socket is looked up as the receiver of the peer's datagrams.
// Owner fails with ENOENT if the socket is already closed.
//
// Source: inet_diag_get_exact in net/ipv4/inet_diag.c, udp_dump_one in net/ipv4/udp_diag.c.
func (d *Conn) Owner(protocol uint8, own, peer netip.AddrPort) (inode, uid uint32, err error) {
	err = d.find(protocol, own, peer, func(b []byte) { inode, uid = readOwner(b) })
	return inode, uid, err
}

func readOwner(b []byte) (inode, uid uint32) {
	const uidOffset, inodeOffset = 64, 68 // in struct inet_diag_msg
	return binary.NativeEndian.Uint32(b[inodeOffset:]), binary.NativeEndian.Uint32(b[uidOffset:])
}

// Connection reports whether there is a TCP connection that has received its peer's SYN, and whether the peer has
// acknowledged its end. The kernel still responds for such a connection, although no program has it.
func (d *Conn) Connection(own, peer netip.AddrPort) (exists, finished bool) {
	_ = d.find(unix.IPPROTO_TCP, own, peer, func(b []byte) { // after an error, none is known
		exists = b[1] != tcpListen && b[1] != tcpSynSent
		finished = b[1] == tcpFinWait2 || b[1] == tcpTimeWait
	})
	return exists, finished
}

// UDP calls f for each bound UDP socket. The remote port of one that is not connected is zero.
func (d *Conn) UDP(f func(Socket)) error {
	return d.dump("UDP sockets", unix.IPPROTO_UDP, 1<<tcpClose|1<<tcpEstablished, func(b []byte) { f(readSocket(b)) })
}

// find calls f with the struct inet_diag_msg of one socket, or fails with ENOENT.
func (d *Conn) find(protocol uint8, own, peer netip.AddrPort, f func(body []byte)) error {
	if protocol == unix.IPPROTO_UDP {
		own, peer = peer, own // for UDP, the kernel expects the source and destination of an incoming datagram
	}
	family := uint8(unix.AF_INET)
	if own.Addr().Is6() {
		family = unix.AF_INET6
	}
	var id [48]byte // struct inet_diag_sockid
	binary.BigEndian.PutUint16(id[0:], own.Port())
	binary.BigEndian.PutUint16(id[2:], peer.Port())
	copy(id[4:20], own.Addr().AsSlice())
	copy(id[20:36], peer.Addr().AsSlice())
	binary.NativeEndian.PutUint64(id[40:], ^uint64(0)) // matches any cookie
	request := d.request(unix.SOCK_DIAG_BY_FAMILY, 0, family, protocol, allStates, id[:])
	exists := false
	err := d.query(request, func(b []byte) {
		f(b)
		exists = true
	})
	if err == nil && !exists {
		err = unix.ENOENT
	}
	return err
}
