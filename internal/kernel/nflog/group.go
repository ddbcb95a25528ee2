// Package nflog binds to an NFLOG group and reads the logged packets.
package nflog

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Source: uapi/linux/netfilter/nfnetlink_log.h.
const (
	configKind = unix.NFNL_SUBSYS_ULOG<<8 | 1

	configCommand = 1 // __u8: bind or unbind
	configMode    = 2 // __be32: bytes to copy; __u8: mode; padding
	configBuffer  = 3 // __be32: maximum bytes in a batch
	configTimeout = 4 // __be32: maximum delay in hundredths of a second
	configBatch   = 5 // __be32: maximum messages in a batch
	configFlags   = 6 // __be16

	commandBind    = 1
	commandUnbind  = 2
	modeCopyPacket = 2
	flagSequence   = 1 // enables sequence numbers
)

// Group is the configuration of an NFLOG group.
type Group struct {
	Number uint16
	Snap   uint32 // bytes to copy from each packet
	// The kernel sends a batch when it has this many messages or bytes, or after Wait hundredths of a second. Zero
	// keeps the kernel's default.
	Messages, Bytes, Wait uint32
}

// Take binds the group to a socket and turns on sequence numbers. It fails with EPERM if another process reads the
// group in this namespace, or without CAP_NET_ADMIN.
//
// Source: net/netfilter/nfnetlink_log.c.
func (g Group) Take(s *netlink.Listener) error {
	be32 := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	b := g.config(configCommand, []byte{commandBind})
	b = netlink.AppendAttribute(b, configMode, append(be32(g.Snap), modeCopyPacket, 0))
	batching := map[uint16]uint32{configBuffer: g.Bytes, configTimeout: g.Wait, configBatch: g.Messages}
	for kind, n := range batching {
		if n != 0 {
			b = netlink.AppendAttribute(b, kind, be32(n))
		}
	}
	b = netlink.AppendAttribute(b, configFlags, []byte{0, flagSequence})
	return s.Execute(configKind, b)
}

// Resize returns the message that sets how many bytes a bound group copies from each packet.
func Resize(group uint16, snap uint32) []byte {
	mode := Group{Number: group}.config(configMode, append(binary.BigEndian.AppendUint32(nil, snap), modeCopyPacket, 0))
	return netlink.AppendMessage(nil, configKind, unix.NLM_F_REQUEST, 0, mode)
}

// Release returns the message that flushes a group's pending batch and unbinds it.
func Release(group uint16) []byte {
	unbind := Group{Number: group}.config(configCommand, []byte{commandUnbind})
	return netlink.AppendMessage(nil, configKind, unix.NLM_F_REQUEST, 0, unbind)
}

// config returns the start of a configuration message for the group: struct nfgenmsg and one attribute.
func (g Group) config(kind uint16, v []byte) []byte {
	return netlink.AppendAttribute([]byte{unix.AF_UNSPEC, 0, byte(g.Number >> 8), byte(g.Number)}, kind, v)
}
