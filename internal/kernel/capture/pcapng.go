package capture

import (
	"encoding/binary"
	"math"
	"time"
)

// The file format is written here because gopacket's writer imports its decoders, whose initializers fill about 6 MiB
// of tables in every process of the daemon's program.
//
// Source: draft-ietf-opsawg-pcapng, sections 3 and 4.
const (
	sectionHeaderBlock  = 0x0a0d0d0a
	interfaceBlock      = 1
	enhancedPacketBlock = 6

	byteOrderMagic   = 0x1a2b3c4d
	linkTypeEthernet = 1

	optionEnd         = 0
	optionComment     = 1
	optionName        = 2 // if_name
	optionApplication = 4 // shb_userappl
	optionResolution  = 9 // if_tsresol

	nanoseconds = "\x09" // value of optionResolution
)

var order = binary.LittleEndian

// fileHeader returns the blocks that start a capture of one Ethernet interface.
func fileHeader(name, comment string) []byte {
	section := order.AppendUint32(nil, byteOrderMagic)
	section = order.AppendUint16(section, 1)          // major version
	section = order.AppendUint16(section, 0)          // minor version
	section = order.AppendUint64(section, ^uint64(0)) // unknown length
	section = appendOption(section, optionApplication, "bulkheadd")
	section = appendOption(section, optionEnd, "")

	link := order.AppendUint16(nil, linkTypeEthernet)
	link = order.AppendUint16(link, 0) // reserved
	link = order.AppendUint32(link, maxFrame)
	link = appendOption(link, optionName, name)
	link = appendOption(link, optionComment, comment)
	link = appendOption(link, optionResolution, nanoseconds)
	link = appendOption(link, optionEnd, "")
	return append(block(sectionHeaderBlock, section), block(interfaceBlock, link)...)
}

// packetBlock returns the block of a whole frame.
func packetBlock(at time.Time, frame []byte) []byte {
	var body []byte
	stamp := uint64(at.UnixNano())
	size := uint32(len(frame))
	for _, field := range []uint32{0, uint32(stamp >> 32), uint32(stamp), size, size} { // 0 is the interface
		body = order.AppendUint32(body, field)
	}
	return block(enhancedPacketBlock, pad(append(body, frame...)))
}

// block frames a body with its type, and with the total size at both ends.
func block(kind uint32, body []byte) []byte {
	size := uint32(len(body) + 12)
	b := make([]byte, 0, size)
	b = order.AppendUint32(b, kind)
	b = order.AppendUint32(b, size)
	b = append(b, body...)
	return order.AppendUint32(b, size)
}

func appendOption(b []byte, code uint16, value string) []byte {
	value = value[:min(len(value), math.MaxUint16)]
	b = order.AppendUint16(b, code)
	b = order.AppendUint16(b, uint16(len(value)))
	return pad(append(b, value...))
}

// pad extends b to a multiple of 32 bits.
func pad(b []byte) []byte {
	missing := (4 - len(b)%4) % 4
	return append(b, make([]byte, missing)...)
}
