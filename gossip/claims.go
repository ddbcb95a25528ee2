package gossip

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"
	"unique"
)

// Claims decides which workload owns an address when several nodes claim it. Neither a compromised node nor a delayed
// message of a former owner may gain the permissions of another node's workload by claiming its address. The rules are:
//   - This node's claims for its own workloads always win.
//   - A node that declares ranges gets only addresses in them, and no other node does. Of two overlapping
//     ranges, one that was known at least a minute earlier wins; otherwise both are ignored.
//   - Any other address that two live nodes claim has no owner, unless both give it the same identity. The claim
//     of a dead node loses.
//
// Timestamps are not compared, because clocks can be wrong and nodes can lie. Claims is not safe for concurrent use.
type Claims struct {
	self          string
	claimants     map[string]*claimant
	byAddr        map[netip.Addr]*claim   // the first claim of each address
	more          map[netip.Addr][]*claim // further claims, which are rare
	blocks        map[netip.Prefix][]*block
	lengths       map[prefixLength]int // the number of ranges with each prefix length
	stale         map[Ref]struct{}
	disputed      map[Ref]Dispute // the disputes at the last call of TakeChanged
	rangesChanged bool            // the ranges have changed, so every claim must be evaluated again
}

// prefixLength is a range's length and family.
type prefixLength struct {
	bits int
	is4  bool
}

// Ref identifies a workload by its node and its key in that node's state.
type Ref struct{ Node, Key string }

type claimant struct {
	dead   bool
	blocks []*block
	claims map[string]*claim
	addrs  int
}

type claim struct {
	Ref
	addrs    []netip.Addr
	granted  []netip.Addr // the granted addresses at the last call of TakeChanged
	identity unique.Handle[string]
}

// block is a range that a node declared.
type block struct {
	node     string
	span     netip.Prefix
	at       time.Time // when the range was received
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

// maxClaimed limits the addresses that one node may claim. A typical node has a few hundred workloads.
const maxClaimed = 16_384

// Dispute is a claim that is not granted.
type Dispute struct {
	Node  string // the node that makes the claim
	Key   string // its workload; empty for a range
	Other string // the owner or the competing node, if any
	What  string // the address or range, and why it is not granted
	// Passing is set if the dispute may be temporary, for example because a workload has moved and its former node has
	// not reported that yet.
	Passing bool
}

// NewClaims returns empty claims for the node named self.
func NewClaims(self string) *Claims {
	return &Claims{
		self:      self,
		claimants: map[string]*claimant{},
		byAddr:    map[netip.Addr]*claim{},
		more:      map[netip.Addr][]*claim{},
		blocks:    map[netip.Prefix][]*block{},
		lengths:   map[prefixLength]int{},
		stale:     map[Ref]struct{}{},
		disputed:  map[Ref]Dispute{},
	}
}

func (c *Claims) claimant(node string) *claimant {
	n := c.claimants[node]
	if n == nil {
		n = &claimant{claims: map[string]*claim{}}
		c.claimants[node] = n
	}
	return n
}

// Set replaces the addresses that a node claims for a workload; an empty list withdraws the claim. The last argument
// represents the workload's identity, and must be equal for equal identities. If the node exceeds its limit, Set
// returns an error and ignores the excess addresses.
func (c *Claims) Set(node, key string, addrs []netip.Addr, identity string) error {
	n := c.claimant(node)
	if old := n.claims[key]; old != nil {
		if old.identity == unique.Make(identity) && slices.Equal(old.addrs, addrs) {
			return nil
		}
		c.drop(n, old)
	}
	if len(addrs) == 0 {
		return nil
	}
	cl := &claim{Ref: Ref{node, key}, identity: unique.Make(identity), addrs: slices.Clone(addrs)}
	var err error
	if n.addrs+len(addrs) > maxClaimed {
		err = fmt.Errorf("workload %q: node %q claims more than %d addresses: %w", key, node, maxClaimed, errFull)
		cl.addrs = cl.addrs[:max(maxClaimed-n.addrs, 0)]
	}
	n.addrs += len(cl.addrs)
	n.claims[key] = cl
	for _, a := range cl.addrs {
		if c.byAddr[a] == nil {
			c.byAddr[a] = cl
		} else {
			c.more[a] = append(c.more[a], cl)
		}
		c.touch(a)
	}
	c.stale[cl.Ref] = struct{}{}
	return err
}

func (c *Claims) drop(n *claimant, cl *claim) {
	delete(n.claims, cl.Key)
	delete(c.disputed, cl.Ref)
	n.addrs -= len(cl.addrs)
	for _, a := range cl.addrs {
		c.touch(a)
		others := slices.DeleteFunc(c.more[a], func(other *claim) bool { return other == cl })
		if c.byAddr[a] == cl {
			delete(c.byAddr, a)
			if len(others) > 0 {
				c.byAddr[a] = others[0]
				others = others[1:]
			}
		}
		if len(others) > 0 {
			c.more[a] = others
		} else {
			delete(c.more, a)
		}
	}
}

// claiming iterates over the claims of an address.
func (c *Claims) claiming(a netip.Addr) iter.Seq[*claim] {
	return func(yield func(*claim) bool) {
		if cl := c.byAddr[a]; cl == nil || !yield(cl) {
			return
		}
		for _, cl := range c.more[a] {
			if !yield(cl) {
				return
			}
		}
	}
}

// touch marks the claims of an address as stale.
func (c *Claims) touch(a netip.Addr) {
	for cl := range c.claiming(a) {
		c.stale[cl.Ref] = struct{}{}
	}
}

// Alive records whether a node is a live member. Nodes are initially alive.
func (c *Claims) Alive(node string, alive bool) {
	n := c.claimants[node]
	dead := !alive
	if n == nil || n.dead == dead {
		return
	}
	n.dead = dead
	for _, cl := range n.claims {
		for _, a := range cl.addrs {
			c.touch(a)
		}
	}
}

// Forget removes all claims of a node.
func (c *Claims) Forget(node string) {
	n := c.claimants[node]
	if n == nil {
		return
	}
	c.SetBlocks(node, nil, time.Time{})
	for _, cl := range slices.Collect(maps.Values(n.claims)) {
		c.drop(n, cl)
	}
	delete(c.claimants, node)
}

// SetBlocks replaces the ranges that a node declares, received at the given time. A node without ranges may claim any
// address outside those of other nodes.
func (c *Claims) SetBlocks(node string, declared []netip.Prefix, at time.Time) {
	n := c.claimant(node)
	if node == c.self {
		at = time.Time{}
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
			n.blocks = append(n.blocks, c.addBlock(&block{node: node, span: p, at: at}))
			c.rangesChanged = true
		}
	}
}

func lengthOf(p netip.Prefix) prefixLength { return prefixLength{p.Bits(), p.Addr().Is4()} }

func (c *Claims) addBlock(b *block) *block {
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
	return b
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
	return foreign, foreign == nil && len(c.claimants[node].blocks) == 0
}

// Held returns the addresses that are granted to a workload. The caller must not modify them.
func (c *Claims) Held(r Ref) []netip.Addr {
	if n := c.claimants[r.Node]; n != nil && n.claims[r.Key] != nil {
		granted, _ := c.grantedAddrs(n.claims[r.Key])
		return granted
	}
	return nil
}

// grantedAddrs returns the granted addresses of a claim, and the dispute of the first address that is not granted. In the usual
// case that all are granted, it returns the claim's own slice.
func (c *Claims) grantedAddrs(cl *claim) (out []netip.Addr, first *Dispute) {
	for i, a := range cl.addrs {
		switch d := c.disputeOf(cl, a); {
		case d == nil && first != nil:
			out = append(out, a)
		case d != nil && first == nil:
			first = d
			out = slices.Clone(cl.addrs[:i])
		}
	}
	if first == nil {
		return cl.addrs, nil
	}
	return out, first
}

// disputeOf returns the reason why an address is not granted, or nil if it is.
func (c *Claims) disputeOf(cl *claim, a netip.Addr) *Dispute {
	if cl.Node == c.self {
		return nil
	}
	if foreign, ok := c.checkRanges(cl.Node, a); !ok {
		if foreign == nil {
			return cl.dispute(a, "", "is in none of the ranges that the node may use")
		}
		return cl.dispute(a, foreign.node, fmt.Sprintf("is in the range %s of node %q", foreign.span, foreign.node))
	}
	for rival := range c.claiming(a) {
		var reason string
		switch {
		case rival.Node == c.self:
			reason = "is a workload's of this node"
		case c.competes(rival, cl, a):
			reason = fmt.Sprintf("is claimed by node %q too, for another workload: "+
				"it has no owner until one claim is withdrawn", rival.Node)
		default:
			continue
		}
		d := cl.dispute(a, rival.Node, reason)
		d.Passing = true
		return d
	}
	return nil
}

// competes reports whether the claim of a third node keeps x from getting an address.
func (c *Claims) competes(rival, cl *claim, a netip.Addr) bool {
	if rival.Node == cl.Node || rival.identity == cl.identity {
		return false
	}
	if c.claimants[rival.Node].dead && !c.claimants[cl.Node].dead {
		return false
	}
	_, valid := c.checkRanges(rival.Node, a)
	return valid
}

func (cl *claim) dispute(a netip.Addr, other, reason string) *Dispute {
	return &Dispute{Node: cl.Node, Key: cl.Key, Other: other, What: a.String() + " " + reason}
}

// TakeChanged returns the workloads whose granted addresses have changed since its last call, sorted.
func (c *Claims) TakeChanged() []Ref {
	if c.rangesChanged {
		c.rangesChanged = false
		for _, n := range c.claimants {
			for _, cl := range n.claims {
				c.stale[cl.Ref] = struct{}{}
			}
		}
	}
	var out []Ref
	for r := range c.stale {
		n := c.claimants[r.Node]
		if n == nil || n.claims[r.Key] == nil {
			continue
		}
		cl := n.claims[r.Key]
		granted, dispute := c.grantedAddrs(cl)
		if !slices.Equal(granted, cl.granted) {
			cl.granted = granted
			out = append(out, r)
		}
		delete(c.disputed, r)
		// A dispute of a dead node is not listed, because it needs no action from an operator.
		if dispute != nil && !n.dead && len(c.disputed) < maxDisputes {
			c.disputed[r] = *dispute
		}
	}
	c.stale = map[Ref]struct{}{} // a cleared map would keep the capacity of the largest burst
	slices.SortFunc(out, func(a, b Ref) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Key, b.Key)) })
	return out
}

// maxDisputes limits the listed disputes.
const maxDisputes = 1000

// Disputes lists the claims that were not granted at the last [Claims.TakeChanged], ranges first. It has at most one
// address for each workload.
func (c *Claims) Disputes() []Dispute {
	var ranges []Dispute
	for _, node := range c.Nodes() {
		for _, b := range c.claimants[node].blocks {
			if b.wins() {
				continue
			}
			other := b.overlaps[0]
			reason := fmt.Sprintf("range %s overlaps %s of node %q", b.span, other.span, other.node)
			ranges = append(ranges, Dispute{Node: node, Other: other.node, What: reason})
		}
	}
	addrs := slices.SortedFunc(maps.Values(c.disputed), func(a, b Dispute) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Key, b.Key))
	})
	return append(ranges, addrs...)
}

// Nodes lists the nodes that have claims, sorted.
func (c *Claims) Nodes() []string { return slices.Sorted(maps.Keys(c.claimants)) }
