// Package nft models nftables tables, prints them, computes their differences, and writes and reads them over
// netlink. It knows nothing about policies or the layout of the rules of Bulkhead.
package nft

import (
	"slices"
	"strings"
	"time"
)

// Place says in which network namespace a table lives.
type Place uint8

const (
	InWorkload Place = iota // the workload's own namespace
	AtNode                  // the node's namespace, on the host's end of a veth
)

func (p Place) String() string {
	if p == AtNode {
		return "node"
	}
	return "workload"
}

// Family is nftables' address family of a table (NFPROTO_*).
type Family uint8

const (
	FamilyINet   Family = 1
	FamilyNetdev Family = 5
	FamilyBridge Family = 7
)

func (f Family) String() string {
	switch f {
	case FamilyNetdev:
		return "netdev"
	case FamilyBridge:
		return "bridge"
	}
	return "inet"
}

// Table is one nftables table. Sets, chains and counters are sorted by name.
type Table struct {
	Place    Place
	Family   Family
	Name     string
	Counters []string
	Sets     []*Set
	Chains   []*Chain

	Shared  any    // where Chains come from, kept as long as the table is
	Foreign string // why it cannot be brought to the wanted state by increments; empty for what we wrote
	Stray   bool   // it is only to be deleted, and what is in it is not read: that may be anything
}

// Set is a named set. A dynamic set is filled by packets and has no elements here.
type Set struct {
	Name     string
	Key      Key
	Interval bool
	Dynamic  bool
	Size     uint32        // elements at most; 0: no bound of its own
	Timeout  time.Duration // of an element; 0: none
	Counted  bool          // each element counts packets and bytes
	Verdicts bool          // it is a map whose elements go to a chain; such a set is only written, never read back
	Comment  string

	// One of the two, see [Set.Elements].
	Members []Element     // as read from the kernel, or where there are few
	Source  ElementSource // what they are made from when somebody asks
}

// Element is one member of a set as the kernel has it: the parts of its key in network byte order,
// each padded to four bytes. End is the last member of an interval and empty otherwise.
type Element struct {
	Key string
	End string
}

// Chain is a base chain where Hook is set.
type Chain struct {
	Name  string
	Hook  *Hook
	Rules []*Rule

	// Records says that packets pass here to be remembered and never to be judged, so that the chain
	// can be active before the chains that rely on what it remembers.
	Records     bool
	Remembering *Chain // the same chain, remembering more; see callersChain
}

func (c *Chain) Add(comment string, cl ...Clause) { c.Rules = append(c.Rules, NewRule(comment, cl...)) }

// Hook is where packets meet a base chain.
type Hook struct {
	Number   uint32 // NF_INET_* or NF_NETDEV_*
	Priority int32
	Device   string // for netdev: the interface's name
	Drop     bool   // policy
}

// Rule is one rule. Text is what nft prints of it, for people; the rest is what the kernel holds. One that was
// read from there and is none of those we made is only its id.
type Rule struct {
	Text    string
	Comment string

	Sets []string // that it asks or fills
	Wire []byte   // NFTA_RULE_EXPRESSIONS
	ID   uint64   // see identify

	// The same for kernels without an expression that wire has, empty where it has none of those.
	compat   []byte
	compatID uint64
}

func (r *Rule) Same(o *Rule) bool {
	return r == o || r.ID == o.ID || r.compatID != 0 && r.compatID == o.ID || o.compatID != 0 && o.compatID == r.ID
}

func (e Element) Compare(o Element) int {
	if c := strings.Compare(e.Key, o.Key); c != 0 {
		return c
	}
	return strings.Compare(e.End, o.End)
}

func (t *Table) Set(name string) *Set {
	for _, s := range t.Sets {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// setNear is set where the set is likely to be the i-th.
func (t *Table) setNear(i int, name string) *Set {
	if i < len(t.Sets) && t.Sets[i].Name == name {
		return t.Sets[i]
	}
	return t.Set(name)
}

// chainNear is chain where the chain is likely to be the i-th.
func (t *Table) chainNear(i int, name string) *Chain {
	if i < len(t.Chains) && t.Chains[i].Name == name {
		return t.Chains[i]
	}
	return t.Chain(name)
}

func (t *Table) Chain(name string) *Chain {
	for _, c := range t.Chains {
		if c.Name == name {
			return c
		}
	}
	return nil
}

func (t *Table) SameAs(o *Table) bool {
	return t.Place == o.Place && t.Family == o.Family && t.Name == o.Name
}

// Elements are the set's members, sorted and disjoint.
func (s *Set) Elements() []Element {
	if s.Source == nil {
		return s.Members
	}
	return s.Source.Elements()
}

// FilledAtRuntime says that a set's elements come from elsewhere than the ruleset: from packets, or by Learn.
func FilledAtRuntime(s *Set) bool { return s.Dynamic || s.Timeout > 0 }

func (t *Table) Sort() {
	slices.SortFunc(t.Sets, func(a, b *Set) int { return strings.Compare(a.Name, b.Name) })
	SortChains(t.Chains)
	slices.Sort(t.Counters)
}

func SortChains(list []*Chain) []*Chain {
	slices.SortFunc(list, func(a, b *Chain) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Hooks, as the kernel numbers them (uapi/linux/netfilter.h).
const (
	HookPrerouting  = 0 // NF_INET_PRE_ROUTING
	HookInput       = 1 // NF_INET_LOCAL_IN
	HookForward     = 2 // NF_INET_FORWARD
	HookOutput      = 3 // NF_INET_LOCAL_OUT
	HookPostrouting = 4 // NF_INET_POST_ROUTING
	HookIngress     = 0 // NF_NETDEV_INGRESS
	HookEgress      = 1 // NF_NETDEV_EGRESS
)

// ElementSource generates the elements of a large set on demand.
type ElementSource interface {
	// Elements returns all elements, sorted and disjoint.
	Elements() []Element
	// Changes returns the elements to delete and to add to reach want, which has the same type. Sources may share
	// intermediate results in memo during one diff.
	Changes(want ElementSource, memo map[any]any) (del, add []Element)
}
