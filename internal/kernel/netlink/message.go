package netlink

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"net/netip"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Message is one netlink message inside a receive buffer.
type Message struct {
	Kind  uint16 // subsystem << 8 | message for nfnetlink
	Flags uint16
	Seq   uint32 // of the request that caused it
	Port  uint32 // of the socket that caused it
	Body  []byte
}

// Errno reads NLMSG_ERROR: zero is an acknowledgement. The text is the kernel's own, often empty.
func (m Message) Errno() (errno unix.Errno, text string) {
	if len(m.Body) < 4+unix.NLMSG_HDRLEN {
		return unix.EPROTO, ""
	}
	if m.Flags&unix.NLM_F_ACK_TLVS != 0 {
		for kind, v := range Attributes(m.Body[4+unix.NLMSG_HDRLEN:]) {
			if kind == unix.NLMSGERR_ATTR_MSG {
				text = string(bytes.TrimRight(v, "\x00"))
			}
		}
	}
	return unix.Errno(-int32(binary.NativeEndian.Uint32(m.Body))), text
}

// Messages walks the messages of one read. It ends at the first that does not fit.
func Messages(b []byte) iter.Seq[Message] {
	return func(yield func(Message) bool) {
		for len(b) >= unix.NLMSG_HDRLEN {
			n := int(binary.NativeEndian.Uint32(b))
			if n < unix.NLMSG_HDRLEN || n > len(b) {
				return
			}
			m := Message{
				Kind:  binary.NativeEndian.Uint16(b[4:]),
				Flags: binary.NativeEndian.Uint16(b[6:]),
				Seq:   binary.NativeEndian.Uint32(b[8:]),
				Port:  binary.NativeEndian.Uint32(b[12:]),
				Body:  b[unix.NLMSG_HDRLEN:n],
			}
			if !yield(m) {
				return
			}
			b = b[min((n+3)&^3, len(b)):]
		}
	}
}

// Attributes walks netlink attributes without copying: type, value. It ends at the first that
// does not fit, after which nothing more can be told from padding.
func Attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.SizeofNlAttr {
			// Length and type are in the machine's order.
			n, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])
			if n < unix.SizeofNlAttr || n > len(b) {
				return
			}
			const flags = unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER
			if !yield(kind&^flags, b[unix.SizeofNlAttr:n]) {
				return
			}
			b = b[min((n+3)&^3, len(b)):]
		}
	}
}

// Address is the address in the attributes behind a struct ifaddrmsg; of a point-to-point link our end.
func Address(attributes []byte) netip.Addr {
	var local, other netip.Addr
	for kind, v := range Attributes(attributes) {
		switch kind {
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(v)
		case unix.IFA_ADDRESS:
			other, _ = netip.AddrFromSlice(v)
		}
	}
	if local.IsValid() {
		return local
	}
	return other
}

// read reads what the kernel sent, once: one or more netlink messages. It gives nothing where a
// signal or a process's message came: multicast by a process is not kept out by connect. EAGAIN says
// that there is nothing to read, ENOBUFS that messages were lost; the socket goes on working.
//
// It calls recvfrom itself, since unix.Recvfrom allocates the sender's address.
func read(fd int, buf []byte) ([]byte, error) {
	var from unix.RawSockaddrNetlink
	size := uint32(unix.SizeofSockaddrNetlink)
	n, _, errno := unix.Syscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)),
		unix.MSG_TRUNC|unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
	switch {
	case errno == unix.EINTR, errno == 0 && from.Pid != 0:
		return nil, nil
	case errno != 0:
		return nil, errno
	case int(n) > len(buf):
		return nil, fmt.Errorf("netlink message of %d bytes: larger than the buffer of %d", n, len(buf))
	}
	return buf[:n], nil
}

// Send sends messages to the kernel, which works on them meanwhile: all of its answers are there when this returns.
func Send(fd int, b []byte) error {
	for {
		if err := unix.Sendto(fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != unix.EINTR {
			return err
		}
	}
}

// readRoom lends what is read into, the largest message of a list: too much to keep one for each socket.
var readRoom = sync.Pool{New: func() any { b := make([]byte, 1<<16); return &b }}

// Receive hands over every message that the kernel has sent to a socket, until f says false. EAGAIN says that
// all were handed over, ENOBUFS that some were lost.
func Receive(fd int, f func(Message) bool) error {
	room := readRoom.Get().(*[]byte)
	defer readRoom.Put(room)
	for {
		b, err := read(fd, *room)
		if err != nil {
			return err
		}
		for m := range Messages(b) {
			if !f(m) {
				return nil
			}
		}
	}
}
