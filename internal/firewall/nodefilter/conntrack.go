package nodefilter

import (
	"encoding/binary"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Bits of a connection's state and status, and its directions (uapi/linux/netfilter/nf_conntrack_common.h).
const (
	stateEstablished = 1 << 1
	stateNew         = 1 << 3
	statusSourceNAT  = 1 << 4
	statusDestNAT    = 1 << 5

	directionOriginal, directionReply = 0, 1
)

// ctBit matches tracked packets whose state or status has a bit.
func ctBit(text string, key expr.CtKey, bit uint32) nft.Clause {
	zero := make([]byte, 4)
	return nft.Clause{Text: text, Exprs: []expr.Any{&expr.Ct{Key: key, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binary.NativeEndian.AppendUint32(nil, bit), Xor: zero}, ruleset.Unequal(zero...)}}
}

// ctStateNew matches the packets of a connection until the first reply.
func ctStateNew() nft.Clause { return ctBit("ct state new", expr.CtKeySTATE, stateNew) }

func ctEstablished() nft.Clause {
	return ctBit("ct state established", expr.CtKeySTATE, stateEstablished)
}

func ctSourceNAT() nft.Clause { return ctBit("ct status snat", expr.CtKeySTATUS, statusSourceNAT) }

func ctDestNAT() nft.Clause { return ctBit("ct status dnat", expr.CtKeySTATUS, statusDestNAT) }

func ctDirection(name string, direction byte) nft.Clause {
	return nft.Clause{Text: "ct direction " + name, Exprs: []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, ruleset.Equal(direction)}}
}

func ctOriginal() nft.Clause { return ctDirection("original", directionOriginal) }

func ctReply() nft.Clause { return ctDirection("reply", directionReply) }

// originalClient is the source address before translation.
func originalClient(s ruleset.Family) ruleset.Field {
	size, key := 4, nft.CtSourceIP
	if s.V6 {
		size, key = 16, nft.CtSourceIP6
	}
	return ruleset.Field{Text: "ct original " + s.IP() + " saddr", Size: size, Load: func(r uint32) expr.Any { return &expr.Ct{Key: key, Register: r} }}
}

// dialedAddr is the destination address before translation.
func dialedAddr(s ruleset.Family) ruleset.Field {
	size, key := 4, nft.CtDestIP
	if s.V6 {
		size, key = 16, nft.CtDestIP6
	}
	return ruleset.Field{Text: "ct original " + s.IP() + " daddr", Size: size, Load: func(r uint32) expr.Any { return &expr.Ct{Key: key, Register: r} }}
}

// dialedPort is the destination port before translation.
func dialedPort() ruleset.Field {
	return ruleset.Field{Text: "ct original proto-dst", Size: 2, Load: func(r uint32) expr.Any { return &expr.Ct{Key: expr.CtKeyPROTODST, Register: r} }}
}
