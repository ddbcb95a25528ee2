package gossip

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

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

// grantedAddrs returns the granted addresses of a claim, and the dispute of the first address that is not granted. In the usual
// case that all are granted, it returns the claim's own slice.
func (c *Claims) grantedAddrs(cl *claim) (out []netip.Addr, first *Dispute) {
	for i, a := range cl.addrs {
		first = c.disputeOf(cl, a)
		if first == nil {
			continue
		}
		out = slices.Clone(cl.addrs[:i])
		for _, later := range cl.addrs[i+1:] {
			if c.disputeOf(cl, later) == nil {
				out = append(out, later)
			}
		}
		return out, first
	}
	return cl.addrs, nil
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

// competes reports whether the claim of a third node keeps cl from getting an address.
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
