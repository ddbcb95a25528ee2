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

const returnChain = "send_back"

// nameError has the flags of a response: recursion desired and available, NXDOMAIN. It is the only response after which
// all common resolver libraries continue with their search list.
var nameError = []byte{0x81, 0x83}

// addResponseChains adds the chains for responses that are the same for all workloads. sendBack delivers a response.
func addResponseChains(t *nft.Table, families []Family, sendBack []nft.Clause) {
	t.Sets = append(t.Sets, sameLength())
	t.Chains = append(t.Chains, nameErrorsChain(), resetSegmentChain(), returningChain(families, sendBack))
}

// responseRules turn a denied query into its own response.
func (q queryRules) responseRules(add addFunc) {
	checksum := Family{}.known().Key(packetField("udp checksum", expr.PayloadBaseTransportHeader, udpChecksumAt, 2))
	add("", udp(), checksum.Is("0", []byte{0, 0}), overwrite(dnsFlagsAt, 0, nameError...), GoTo(returnChain))
	add("", udp(), overwrite(dnsFlagsAt, udpChecksumAt, nameError...), GoTo(returnChain))
	add("", IsNotL4(identity.TCP), Drop())
	q.deniedSegmentRules(add)
}

// returningChain sends a packet back to its sender.
func returningChain(families []Family, sendBack []nft.Clause) *nft.Chain {
	const transport, network = expr.PayloadBaseTransportHeader, expr.PayloadBaseNetworkHeader
	c := &nft.Chain{Name: returnChain}
	c.Add("", IsL4(identity.TCP), swap("th", transport, tcpSequenceAt, tcpSequenceAt+4, 4))
	c.Add("", setState(0), swap("th", transport, 0, 2, 2))
	c.Add("", families[0].IsFamily(), swap("nh", network, 12, 16, 4))
	c.Add("", families[1].IsFamily(), swap("nh", network, 8, 24, 16))
	c.Add("", sendBack...)
	c.Add("", Drop())
	return c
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
	return nft.Clause{
		Text:  fmt.Sprintf("%s set %#x", bits("th", int(at), len(value)), value),
		Exprs: []expr.Any{&expr.Immediate{Register: 1, Data: value}, storeBytes(at, uint32(len(value)), checksumAt)},
	}
}

// storeBytes is like overwrite for the bytes in the first register.
func storeBytes(at, size, checksumAt uint32) *expr.Payload {
	write := &expr.Payload{
		OperationType:  expr.PayloadWrite,
		SourceRegister: 1,
		Base:           expr.PayloadBaseTransportHeader,
		Offset:         at,
		Len:            size,
	}
	if checksumAt != 0 {
		write.CsumType = expr.CsumTypeInet
		write.CsumOffset = checksumAt
	}
	return write
}

// Rewrite returns a clause that rewrites a packet as the filter does, for probes.
func Rewrite() nft.Clause { return overwrite(dnsFlagsAt, udpChecksumAt, nameError...) }

// ForwardBack sends a frame to its sender, out of the interface on which it arrived.
func ForwardBack() []nft.Clause {
	return []nft.Clause{
		swap("ll", expr.PayloadBaseLLHeader, 0, 6, 6),
		{Text: "fwd to iif", Exprs: []expr.Any{load(expr.MetaKeyIIF), &nft.Forward{Register: 1}}},
	}
}

// NoTrack exempts a packet from connection tracking, without turning that on.
func NoTrack() nft.Clause { return nft.Clause{Text: "notrack", Exprs: []expr.Any{&expr.Notrack{}}} }
