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

// Claims decides which workload owns an address when several nodes claim it. A false claim must not gain the permissions
// of another node's workload, whether it comes from a compromised node or from a delayed message of the address's former
// owner. The rules are:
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
	stale         map[Ref]struct{}     // the claims that TakeChanged must evaluate again
	disputed      map[Ref]Dispute      // the disputes at the last call of TakeChanged
	rangesChanged bool                 // the ranges have changed, so every claim must be evaluated again
}

// Ref identifies a workload by its node and its key in that node's state.
type Ref struct{ Node, Key string }

type claimant struct {
	dead      bool
	blocks    []*block
	claims    map[string]*claim // by workload key
	addrCount int               // the number of addresses in all its claims
}

type claim struct {
	Ref
	addrs    []netip.Addr
	granted  []netip.Addr // the granted addresses at the last call of TakeChanged
	identity unique.Handle[string]
}

// maxClaimed limits the addresses that one node may claim. A typical node has a few hundred workloads.
const maxClaimed = 16_384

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

// claimant returns the entry of a node, and adds it if it is missing.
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
	if n.addrCount+len(addrs) > maxClaimed {
		err = fmt.Errorf("workload %q: node %q claims more than %d addresses: %w", key, node, maxClaimed, errFull)
		cl.addrs = cl.addrs[:max(maxClaimed-n.addrCount, 0)]
	}
	n.addrCount += len(cl.addrs)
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

// drop removes a claim. Where it was the first claim of an address, the next one takes its place.
func (c *Claims) drop(n *claimant, cl *claim) {
	delete(n.claims, cl.Key)
	delete(c.disputed, cl.Ref)
	n.addrCount -= len(cl.addrs)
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

// Held returns the addresses that are granted to a workload. The caller must not modify them.
func (c *Claims) Held(r Ref) []netip.Addr {
	if n := c.claimants[r.Node]; n != nil && n.claims[r.Key] != nil {
		granted, _ := c.grantedAddrs(n.claims[r.Key])
		return granted
	}
	return nil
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

// Nodes lists the nodes that have claims, sorted.
func (c *Claims) Nodes() []string { return slices.Sorted(maps.Keys(c.claimants)) }
