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
	Kind  uint16 // the message type; for nfnetlink, subsystem << 8 | message
	Flags uint16
	Seq   uint32 // the sequence number of the request that caused the message
	Port  uint32 // the port of the socket that caused the message
	Body  []byte
}

// Errno decodes an NLMSG_ERROR message. Zero is an acknowledgment. The kernel's text is often empty.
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

// Messages iterates over the messages of one read. It stops at a truncated one.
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
			b = skipPadded(b, n)
		}
	}
}

// skipPadded returns the bytes after the first n and their padding to a multiple of four, which may be missing at the end.
func skipPadded(b []byte, n int) []byte {
	padded := (n + 3) &^ 3
	return b[min(padded, len(b)):]
}

// Attributes iterates over the types and values of netlink attributes without copying them. It stops at a truncated
// one.
func Attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.SizeofNlAttr {
			// Length and type are in the machine's order.
			n := int(binary.NativeEndian.Uint16(b))
			kind := binary.NativeEndian.Uint16(b[2:])
			if n < unix.SizeofNlAttr || n > len(b) {
				return
			}
			const flags = unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER
			if !yield(kind&^flags, b[unix.SizeofNlAttr:n]) {
				return
			}
			b = skipPadded(b, n)
		}
	}
}

// Address returns the local address in the attributes that follow a struct ifaddrmsg. It prefers IFA_LOCAL, because on
// a point-to-point link IFA_ADDRESS is the address of the peer.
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

// read reads one or more messages from the kernel. It returns no data if a signal interrupted it, or if another process
// sent the message to a multicast group, which connecting to the kernel does not prevent. EAGAIN means that no message
// is waiting, and ENOBUFS that some were lost; the socket remains usable.
//
// It calls recvfrom directly, because unix.Recvfrom allocates the sender's address.
func read(fd int, buf []byte) ([]byte, error) {
	var from unix.RawSockaddrNetlink
	size := uint32(unix.SizeofSockaddrNetlink)
	n, _, errno := unix.Syscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)),
		unix.MSG_TRUNC|unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
	switch {
	case errno == unix.EINTR:
		return nil, nil
	case errno == 0 && from.Pid != 0: // the sender is not the kernel
		return nil, nil
	case errno != 0:
		return nil, errno
	case int(n) > len(buf):
		return nil, fmt.Errorf("netlink message of %d bytes: larger than the buffer of %d", n, len(buf))
	}
	return buf[:n], nil
}

// Open returns a non-blocking socket for a protocol in the namespace of the calling thread.
func Open(protocol int) (fd int, err error) {
	return unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
}

// Send sends messages to the kernel. The kernel processes them synchronously, so its replies can be read as soon as
// Send returns.
func Send(fd int, b []byte) error {
	for {
		if err := unix.Sendto(fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != unix.EINTR {
			return err
		}
	}
}

// readBuffers pools read buffers, which are too large to keep one for each socket.
var readBuffers = sync.Pool{New: func() any {
	b := make([]byte, 1<<16)
	return &b
}}

// Receive calls f for each waiting message until f returns false. It returns EAGAIN after the last one, and ENOBUFS if
// some were lost.
func Receive(fd int, f func(Message) bool) error {
	pooled := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(pooled)
	for {
		b, err := read(fd, *pooled)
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

// AppendAttribute appends an attribute, padded.
func AppendAttribute[T ~string | ~[]byte](b []byte, kind uint16, v T) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.SizeofNlAttr+len(v)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	return pad(append(b, v...))
}

// AppendMessage appends a message, padded.
func AppendMessage(b []byte, kind, flags uint16, seq uint32, body []byte) []byte {
	b = binary.NativeEndian.AppendUint32(b, uint32(unix.NLMSG_HDRLEN+len(body)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = binary.NativeEndian.AppendUint32(b, seq)
	b = binary.NativeEndian.AppendUint32(b, 0) // the kernel fills in the port
	return pad(append(b, body...))
}

func pad(b []byte) []byte {
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}
