package ruleset

import (
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"sync"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// nftables has no loop, so each byte of a packet needs a rule. That rule only copies its byte to a fixed place, and jumps
// to a step, which has the lookups. If each rule had lookups of its own, loading a list would take ten times as long: the
// kernel checks every element of a map against every rule that uses it (nft_add_set_elem and nf_tables_bind_set in
// net/netfilter/nf_tables_api.c).

// Offsets from the start of the transport header.
const (
	// currentByteAt is the place for the byte that a step reads. It belongs to the number of additional records in a
	// datagram, and to the urgent pointer in a segment. [firstStateChain] ensures that it is zero. Each chain that changes
	// it restores that itself, because the kernel may empty other chains while a packet is being read.
	currentByteAt = 18

	firstRead  = 20   // the name of a query over UDP, or the options of TCP
	maxOffset  = 255  // older kernels keep the offset of a field in eight bits
	beyondRead = 316  // the first byte that those cannot read; see [copyFarByte]
	beyondRest = 1480 // the first byte that is never read; an Ethernet frame ends before it
)

const ipv4Header, ipv6Header = 20, 40

// The names of the chains that feed a packet to an automaton.
const (
	readChain     = "read"
	stepChain     = "step"
	restChain     = "read_rest"
	restStepChain = "step_rest"
)

// readingChain returns the chain that feeds the bytes before beyondRead to a step. They include the first question.
func readingChain(name, step string) *nft.Chain {
	const checkEvery = 32
	c := &nft.Chain{Name: name}
	for at := firstRead; at < beyondRead; at++ {
		if at%checkEvery == 0 { // this rule only saves time
			c.Add("", lengthAtMost(ipv4Header+at), clearCurrentByte(), Return())
		}
		if at <= maxOffset {
			c.Add("", copyByte(at), JumpTo(step))
		} else {
			c.Add("", copyFarByte(at), JumpTo(step))
		}
	}
	c.Add("", clearCurrentByte())
	return c
}

// restChains feed the bytes from beyondRead to restStepChain; see [QueryFilter.WideOffsets]. Those bytes cannot be
// skipped, because they may have further queries. The chains are the same for all lists.
var restChains = sync.OnceValue(func() []*nft.Chain {
	// The kernel keeps a copy of a chain's rules in a block whose size is a power of two. These fill 16 KiB.
	const perChain = 200

	all := &nft.Chain{Name: restChain}
	chains := []*nft.Chain{all}
	for first := beyondRead; first < beyondRest; first += perChain {
		part := &nft.Chain{Name: fmt.Sprintf("%s_%d", restChain, first)}
		for at := first; at < min(first+perChain, beyondRest); at++ {
			part.Add("", copyByte(at), JumpTo(restStepChain))
		}
		part.Add("", clearCurrentByte())
		all.Add("", HasByteAt(first), JumpTo(part.Name))
		chains = append(chains, part)
	}
	all.Add("too long", HasByteAt(beyondRest), setState(dnsmatch.Denied))
	return chains
})

// copyByte copies a byte to currentByteAt. It ends the rule if the packet is shorter.
func copyByte(at int) nft.Clause {
	return nft.Clause{
		Text:  bits("th", currentByteAt, 1) + " set " + bits("th", at, 1),
		Exprs: []expr.Any{transportField(at, 1).Load(1), storeBytes(currentByteAt, 1, 0)},
	}
}

// copyFarByte is like copyByte beyond maxOffset. It loads a field that ends with the byte into the 64 bytes of the
// registers, so that the byte is alone in the last register.
func copyFarByte(at int) nft.Clause {
	before := (at - maxOffset + 3) &^ 3
	store := storeBytes(currentByteAt, 1, 0)
	store.SourceRegister = register(before)

	c := copyByte(at)
	c.Exprs = []expr.Any{
		transportField(maxOffset, 1).Load(register(before)), // without this, nft cannot list the rule
		transportField(at-before, before+1).Load(1),
		store,
	}
	return c
}

func clearCurrentByte() nft.Clause { return overwrite(currentByteAt, 0, 0) }

func transportField(at, size int) Field {
	return packetField(bits("th", at, size), expr.PayloadBaseTransportHeader, at, size)
}

// equalBytes compares the bytes at an offset from the transport header.
func equalBytes(at int, want ...byte) nft.Clause {
	return Family{}.known().Key(transportField(at, len(want))).Is(fmt.Sprintf("%#x", new(big.Int).SetBytes(want)), want)
}

// maskedBytes is like equalBytes for some of their bits.
func maskedBytes(at int, mask []byte, want ...byte) nft.Clause {
	f := transportField(at, len(mask))
	return nft.Clause{
		Text:  fmt.Sprintf("%s & %#x == %#x", f.Text, mask, want),
		Exprs: []expr.Any{f.Load(1), Mask(mask...), Equal(want...)},
	}
}

// hasByte matches packets that have a byte at an offset from the transport header.
func hasByte(at int) nft.Clause {
	if at > maxOffset { // a failed load ends the rule
		c := hasByte(maxOffset)
		c.Exprs = slices.Insert(c.Exprs, 0, transportField(maxOffset, at-maxOffset+1).Load(1))
		c.Text = bits("th", at, 1) + " >= 0x0"
		return c
	}
	return HasByteAt(at)
}

// HasByteAt is like hasByte, but passes the offset to the kernel as it is.
func HasByteAt(at int) nft.Clause {
	f := transportField(at, 1)
	always := &expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: []byte{0}}
	return nft.Clause{Text: f.Text + " >= 0x0", Exprs: []expr.Any{f.Load(1), always}}
}

// lengthAtMost compares the real length of a packet, which its headers cannot misstate.
func lengthAtMost(n int) nft.Clause {
	return nft.Clause{Text: fmt.Sprintf("meta length <= %d", n), Exprs: []expr.Any{
		load(expr.MetaKeyLEN),
		&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 4, Size: 4},
		&expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: binary.BigEndian.AppendUint32(nil, uint32(n))},
	}}
}
