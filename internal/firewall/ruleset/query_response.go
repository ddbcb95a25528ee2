package ruleset

import (
	"fmt"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Offsets from the start of the transport header.
const (
	udpChecksumAt = 6
	dnsFlagsAt    = 10
	tcpSequenceAt = 4
	tcpSizeAt     = 12
	tcpFlagsAt    = 13
	tcpWindowAt   = 14
	tcpChecksumAt = 16
)

// responseRules turn a denied query into its own response: NXDOMAIN for a datagram, and a reset for a segment. NXDOMAIN
// is the only response after which all common resolver libraries continue with their search list.
func responseRules(add addFunc, families []Family, sendBack []nft.Clause) {
	const transport, network = expr.PayloadBaseTransportHeader, expr.PayloadBaseNetworkHeader
	nameError := []byte{0x81, 0x83} // a response, recursion desired and available, NXDOMAIN

	checksum := Family{}.known().Key(packetField("udp checksum", transport, udpChecksumAt, 2))
	add("", udp(), checksum.Is("0", []byte{0, 0}), overwrite(dnsFlagsAt, 0, nameError...))
	add("", udp(), checksum.IsNot("0", []byte{0, 0}), overwrite(dnsFlagsAt, udpChecksumAt, nameError...))

	// Only a write of whole 16-bit words corrects the checksum, and recent kernels protect the byte before the flags.
	// The new flags are therefore written to the window, which a reset does not use, and then moved.
	add("", IsL4(identity.TCP), overwrite(tcpWindowAt, tcpChecksumAt, 0, tcpRST),
		swap("th", transport, tcpFlagsAt, tcpWindowAt+1, 1), swap("th", transport, tcpSequenceAt, tcpSequenceAt+4, 4))

	add("", swap("th", transport, 0, 2, 2))
	add("", families[0].IsFamily(), swap("nh", network, 12, 16, 4))
	add("", families[1].IsFamily(), swap("nh", network, 8, 24, 16))
	add("", sendBack...)
}

// swap exchanges two fields at an even distance, which changes no checksum. nft prints it as two assignments.
func swap(header string, base expr.PayloadBase, at, other, size uint32) nft.Clause {
	first, second := bits(header, int(at), int(size)), bits(header, int(other), int(size))
	return nft.Clause{Text: fmt.Sprintf("%s set %s %[2]s set %[1]s", first, second), Exprs: []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: at, Len: size},
		&expr.Payload{DestRegister: 2, Base: base, Offset: other, Len: size},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 2, Base: base, Offset: at, Len: size},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: base, Offset: other, Len: size},
	}}
}

// overwrite sets bytes at an offset from the transport header, and corrects the checksum unless checksumAt is zero.
func overwrite(at, checksumAt uint32, value ...byte) nft.Clause {
	write := &expr.Payload{
		OperationType:  expr.PayloadWrite,
		SourceRegister: 1,
		Base:           expr.PayloadBaseTransportHeader,
		Offset:         at,
		Len:            uint32(len(value)),
	}
	if checksumAt != 0 {
		write.CsumType = expr.CsumTypeInet
		write.CsumOffset = checksumAt
	}
	return nft.Clause{
		Text:  fmt.Sprintf("%s set %#x", bits("th", int(at), len(value)), value),
		Exprs: []expr.Any{&expr.Immediate{Register: 1, Data: value}, write},
	}
}

// ForwardBack sends a frame out of the interface on which it arrived.
func ForwardBack() nft.Clause {
	return nft.Clause{Text: "fwd to iif", Exprs: []expr.Any{load(expr.MetaKeyIIF), &nft.Forward{Register: 1}}}
}

// NoTrack exempts a packet from connection tracking, without turning that on.
func NoTrack() nft.Clause { return nft.Clause{Text: "notrack", Exprs: []expr.Any{&expr.Notrack{}}} }
