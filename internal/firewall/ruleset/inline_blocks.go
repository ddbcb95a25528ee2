package ruleset

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// On x86-64, the first element of an interval set takes 112 KiB for IPv4 and 304 KiB for IPv6 (pipapo_resize in
// net/netfilter/nft_set_pipapo.c), in the namespace and again in the guard. The rules therefore compare a few blocks
// directly. A small hash set records them for the next daemon, which reads back sets but does not decode rules.

const (
	// MaxInlineBlocks limits the intervals of one direction and family that rules compare directly.
	MaxInlineBlocks = 8
	// maxInlineEntries limits the work of finding those intervals. A block with exceptions has many entries.
	maxInlineEntries = 128
)

// inlineBlocks is a list of disjoint intervals in comparable form: the sorted and concatenated keys of their records.
type inlineBlocks string

// fewBlocks returns the blocks and ranges of a list, if rules can compare them directly. Port ranges of single peers need
// the set, so that a replaced peer changes no rule.
func (s Family) fewBlocks(entries policy.List) (_ inlineBlocks, few bool) {
	n := entries.Has(s.V6, policy.FormBlock) + entries.Has(s.V6, policy.FormRange)
	if n == 0 || n > maxInlineEntries {
		return "", n == 0
	}
	var list []interval
	for e := range entries.Of(s.V6, blockForms...) {
		if !isBlock(e) {
			return "", false
		}
		list = appendInterval(list, e)
	}
	list = disjoint(list)
	if len(list) > MaxInlineBlocks {
		return "", false
	}

	var keys []string
	for _, b := range list {
		if !b.everyProtocol() && !b.oneProtocol() {
			return "", false
		}
		keys = append(keys, b.record().Key)
	}
	slices.Sort(keys)
	return inlineBlocks(strings.Join(keys, "")), true
}

func (b interval) everyProtocol() bool { return b.protoLo == 0 && b.protoHi == 255 }

// oneProtocol is false for protocol 0, which stands for every protocol in a record.
func (b interval) oneProtocol() bool { return b.protoLo != 0 && b.protoLo == b.protoHi }

// recordSet returns the set that records the inline blocks of a direction, without elements.
func (s Family) recordSet(d policy.Direction) *nft.Set {
	return &nft.Set{
		Name:    "inline_" + d.String() + s.Digit(),
		Key:     s.recordKey(),
		Comment: "first . last address . protocol (0: all) . first . last port: compared in rules",
	}
}

// recordKey gives the protocol the type of a port, because nft would print a name for protocol 0.
func (s Family) recordKey() nft.Key {
	return nft.Key{s.AddrPart(), s.AddrPart(), nft.InetService, nft.InetService, nft.InetService}
}

func (b interval) record() nft.Element {
	var p KeyBuilder
	p.Addr(b.lo)
	p.Addr(b.hi)
	p.Port(uint16(b.protoLo))
	p.Port(b.portLo)
	p.Port(b.portHi)
	return nft.Element{Key: string(p.Buf)}
}

// intervals decodes the blocks of a family.
func (blocks inlineBlocks) intervals(s Family) (out []interval) {
	size := s.AddrPart().Padded()
	for key := range slices.Chunk([]byte(blocks), s.recordKey().Size()) {
		lo, _ := netip.AddrFromSlice(key[:size])
		hi, _ := netip.AddrFromSlice(key[size : 2*size])
		number := func(i int) uint16 { return binary.BigEndian.Uint16(key[2*size+4*i:]) }
		b := interval{span{lo, hi}, uint8(number(0)), uint8(number(0)), number(1), number(2)}
		if b.protoLo == 0 {
			b.protoHi = 255
		}
		out = append(out, b)
	}
	return out
}

// entries returns the permissions that the blocks of a family stand for.
func (blocks inlineBlocks) entries(s Family) (out []policy.Entry) {
	for _, b := range blocks.intervals(s) {
		e := b.entry()
		for _, p := range b.prefixes() {
			e.Peer = p
			out = append(out, e)
		}
	}
	return out
}

// blockRecords returns the sets that record the inline blocks. No rule uses them.
func (spec Spec) blockRecords() (out []*nft.Set) {
	for _, d := range Directions {
		for _, s := range spec.ruleFamilies() {
			blocks := spec.layout.of(d, s).blocks
			if blocks == "" {
				continue
			}
			set := s.recordSet(d)
			for _, b := range blocks.intervals(s) {
				set.Members = append(set.Members, b.record())
			}
			out = append(out, set)
		}
	}
	return out
}

// recordedBlocks is the inverse of blockRecords. The container may have replaced the set while it had no owner, so a set
// that Bulkhead cannot have written counts as empty.
func (s Family) recordedBlocks(t *nft.Table, d policy.Direction) (blocks inlineBlocks) {
	want := s.recordSet(d)
	set := t.Set(want.Name)
	if set == nil || !nft.SameKind(set, want) {
		return ""
	}
	const most = 2 * MaxInlineBlocks // an interrupted change leaves both the old and the new records
	for i, e := range set.Elements() {
		if i == most || len(e.Key) != want.Key.Size() {
			return ""
		}
		blocks += inlineBlocks(e.Key)
	}
	return blocks
}
