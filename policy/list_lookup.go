package policy

import (
	"iter"
	"math/bits"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// lengths is a set of prefix lengths below 128, with one bit for each.
type lengths [2]uint64

func (l *lengths) add(p netip.Prefix) {
	if p.IsValid() && !p.IsSingleIP() {
		l[p.Bits()/64] |= 1 << (p.Bits() % 64)
	}
}

// Around iterates over the entries of the blocks that contain an address. It costs a search for each prefix length
// in the list.
func (l List) Around(a netip.Addr) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for word, rest := range l.summarize().lengths {
			for ; rest != 0; rest &= rest - 1 { // clears the lowest bit
				block, err := a.Prefix(64*word + bits.TrailingZeros64(rest))
				if err != nil || block.IsSingleIP() {
					return
				}
				for _, e := range l.of(block) {
					if !yield(e) {
						return
					}
				}
			}
		}
	}
}

// Cursor looks up addresses in a list. It avoids binary searches if the addresses are ascending and
// close together.
type Cursor struct {
	list List
	rest []Entry // remainder of the current part, starting at the last address looked up
}

// cursorReach is the number of entries that a Cursor scans linearly before it falls back to binary search.
const cursorReach = 16

// Cursor returns a Cursor for the list.
func (l List) Cursor() Cursor { return Cursor{list: l} }

// At is like [List.At].
func (c *Cursor) At(a netip.Addr) []Entry {
	p := identity.Single(a)
	from := 0
	near := min(len(c.rest), cursorReach)
	for from < near && identity.ComparePrefixes(c.rest[from].Peer, p) < 0 {
		from++
	}
	beyondReach := from == near
	mayPrecede := !beyondReach && from == 0 && c.rest[0].Peer != p // p may lie before the cursor
	if beyondReach || mayPrecede {
		i := c.list.partIndex(p)
		if i == len(c.list.parts) {
			return nil
		}
		c.rest = c.list.parts[i].entries
		from, _ = rangeOf(c.rest, p)
	}
	c.rest = c.rest[from:]
	n := 0
	for n < len(c.rest) && c.rest[n].Peer == p {
		n++
	}
	return c.rest[:n:n]
}
