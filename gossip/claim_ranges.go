package gossip

import (
	"net/netip"
	"slices"
	"time"
)

// prefixLength is a range's length and family.
type prefixLength struct {
	bits int
	is4  bool
}

func lengthOf(p netip.Prefix) prefixLength { return prefixLength{p.Bits(), p.Addr().Is4()} }

// block is a range that a node declared.
type block struct {
	node     string
	span     netip.Prefix
	at       time.Time // when the range was received; zero for this node's own
	overlaps []*block  // overlapping ranges of other nodes
}

// blockPrecedence is how much earlier a range must have been received to win against an overlapping one. It prevents
// ranges that are restored together at startup from winning by their order.
const blockPrecedence = time.Minute

// wins reports whether the range wins against all ranges that overlap it.
func (b *block) wins() bool {
	for _, o := range b.overlaps {
		if b.at.IsZero() && !o.at.IsZero() { // this node's own range always wins
			continue
		}
		if o.at.Sub(b.at) < blockPrecedence {
			return false
		}
	}
	return true
}

// SetBlocks replaces the ranges that a node declares, received at the given time. A node without ranges may claim any
// address outside those of other nodes.
func (c *Claims) SetBlocks(node string, declared []netip.Prefix, at time.Time) {
	n := c.claimant(node)
	if node == c.self {
		at = time.Time{} // marks the ranges as this node's own; see block.wins
	}
	var kept []*block
	for _, b := range n.blocks {
		if slices.Contains(declared, b.span) {
			kept = append(kept, b)
		} else {
			c.dropBlock(b)
			c.rangesChanged = true
		}
	}
	n.blocks = kept
	for _, p := range declared {
		if !slices.ContainsFunc(kept, func(b *block) bool { return b.span == p }) {
			b := &block{node: node, span: p, at: at}
			c.addBlock(b)
			n.blocks = append(n.blocks, b)
			c.rangesChanged = true
		}
	}
}

// addBlock indexes a range and links it with the ranges of other nodes that it overlaps.
func (c *Claims) addBlock(b *block) {
	for _, list := range c.blocks {
		for _, o := range list {
			if o.node != b.node && o.span.Overlaps(b.span) {
				o.overlaps = append(o.overlaps, b)
				b.overlaps = append(b.overlaps, o)
			}
		}
	}
	c.blocks[b.span] = append(c.blocks[b.span], b)
	c.lengths[lengthOf(b.span)]++
}

func (c *Claims) dropBlock(b *block) {
	isDropped := func(o *block) bool { return o == b }
	for _, o := range b.overlaps {
		o.overlaps = slices.DeleteFunc(o.overlaps, isDropped)
	}
	c.blocks[b.span] = slices.DeleteFunc(c.blocks[b.span], isDropped)
	if len(c.blocks[b.span]) == 0 {
		delete(c.blocks, b.span)
	}
	length := lengthOf(b.span)
	c.lengths[length]--
	if c.lengths[length] == 0 {
		delete(c.lengths, length)
	}
}

// checkRanges reports whether the declared ranges allow a node to claim an address. If they do not, foreign is the
// range of another node that contains the address, or nil.
func (c *Claims) checkRanges(node string, a netip.Addr) (foreign *block, ok bool) {
	for l := range c.lengths {
		if l.is4 != a.Is4() {
			continue
		}
		p, err := a.Prefix(l.bits)
		if err != nil {
			continue
		}
		for _, b := range c.blocks[p] {
			if b.node == node && b.wins() {
				return nil, true
			}
			if b.node != node {
				foreign = b
			}
		}
	}
	if foreign != nil {
		return foreign, false
	}
	// The address is in no range that decides its owner. Only a node that declares no ranges may claim such an address.
	return nil, len(c.claimants[node].blocks) == 0
}
