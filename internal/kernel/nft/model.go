// Package nft models nftables tables, prints them, computes their differences, and writes and reads them over
// netlink. It knows nothing about policies or the layout of the rules of Bulkhead.
//
// The kernel needs about 3 µs to load each expression, so rules avoid repeated tests (optimize.go).
package nft

import (
	"slices"
	"strings"
	"time"
)

// Place is the network namespace of a table.
type Place uint8

const (
	InWorkload Place = iota // the workload's own namespace
	AtNode                  // the node's namespace, on the host end of a veth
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

	Shared  any    // keeps the cache entry that provided Chains from being garbage collected
	Foreign string // why the table cannot be updated incrementally; empty if Bulkhead wrote it
	Stray   bool   // the table is a leftover to be deleted; its contents are untrusted and not read
}

// Set is a named set. A dynamic set is filled by packets and has no elements here.
type Set struct {
	Name     string
	Key      Key
	Interval bool
	Dynamic  bool
	Size     uint32        // maximum number of elements; 0 for no limit
	Timeout  time.Duration // the timeout of an element; 0 for none
	Counted  bool          // each element counts packets and bytes
	Verdicts bool          // the set maps its elements to a chain; such a set is only written, never read back
	Value    Part          // if set, the set maps each key to a value of this type
	Comment  string

	// Only one of these is set; see [Set.Elements].
	Members []Element     // the elements of a small set, or of one that was read from the kernel
	Source  ElementSource // generates the elements on demand
}

// Element is a member of a set in the kernel's format: the parts of its key in network byte order, each padded to four
// bytes. End is the last member of an interval, the value in a map, and empty otherwise.
type Element struct {
	Key string
	End string
}

// Chain is a chain of rules. It is a base chain if Hook is set.
type Chain struct {
	Name  string
	Hook  *Hook
	Rules []*Rule

	// Records is set if the chain only adds packets to sets and never drops them. Such a chain can be activated before
	// the chains that rely on those sets.
	Records     bool
	Remembering *Chain // a variant that also records requests that have an exact permission
}

func (c *Chain) Add(comment string, cl ...Clause) { c.Rules = append(c.Rules, NewRule(comment, cl...)) }

// Hook is where a base chain is attached.
type Hook struct {
	Number   uint32 // NF_INET_* or NF_NETDEV_*
	Priority int32
	Device   string // the name of the interface, in the netdev family
	Drop     bool   // the policy is drop instead of accept
	Reroute  bool   // on the output hook: a packet whose addresses were changed is routed again
}

// chainType returns the type of a base chain on this hook.
func (h *Hook) chainType() string {
	if h.Reroute {
		return "route"
	}
	return "filter"
}

// sameHook compares the hooks of two chains. The hook of a regular chain is nil.
func sameHook(a, b *Hook) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// Rule is one rule. Text is how nft prints it. A foreign rule that was read from the kernel has only an ID.
type Rule struct {
	Text    string
	Comment string

	Sets   []string // the sets that it looks up or updates
	Target string   // the chain that it jumps or goes to, if any
	Wire   []byte   // NFTA_RULE_EXPRESSIONS
	ID     uint64   // a hash of the rule; see [Identify]

	// The encoding for kernels that lack an expression of Wire; nil if Wire works everywhere.
	compat   []byte
	compatID uint64

	cgroups bool // it matches the control group of a socket
}

// Same reports whether two rules are equal, or one is the other's encoding for older kernels.
func (r *Rule) Same(o *Rule) bool {
	if r == o {
		return true
	}
	return r.ID == o.ID || r.hasCompatID(o.ID) || o.hasCompatID(r.ID)
}

func (r *Rule) hasCompatID(id uint64) bool { return r.compatID != 0 && r.compatID == id }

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

// setWithHint is like Set, but tries index i first.
func (t *Table) setWithHint(i int, name string) *Set {
	if i < len(t.Sets) && t.Sets[i].Name == name {
		return t.Sets[i]
	}
	return t.Set(name)
}

// chainWithHint is like Chain, but tries index i first.
func (t *Table) chainWithHint(i int, name string) *Chain {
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

// SameAs reports whether two tables have the same namespace, family and name.
func (t *Table) SameAs(o *Table) bool {
	return t.Place == o.Place && t.Family == o.Family && t.Name == o.Name
}

// Elements returns the members of the set, sorted and disjoint.
func (s *Set) Elements() []Element {
	if s.Source == nil {
		return s.Members
	}
	return s.Source.Elements()
}

// FilledAtRuntime reports whether the elements of a set come from packets or DNS responses instead of the ruleset.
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
	// Changes returns the elements to delete and to add in order to get the elements of want, which has the same
	// concrete type. During one diff, sources may share intermediate results in memo.
	Changes(want ElementSource, memo map[any]any) (del, add []Element)
}
