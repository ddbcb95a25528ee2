package firewall

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// next is [Compile] for a spec that takes the place of the one that rs was made from, which may be nil. Where only peers
// come or go, it takes as long as they are many, and shares all else with rs.
func (rs *Ruleset) next(spec Spec) *Ruleset {
	if rs == nil || !rs.spec.sameChains(spec) {
		return Compile(spec)
	}
	out := &Ruleset{spec: spec, Tables: make([]*Table, len(rs.Tables)), sides: slices.Clone(rs.sides)}
	out.spec.Interfaces = rs.spec.Interfaces
	for i, was := range rs.sides {
		if is := spec.written(was.dir); !is.same(was) {
			out.sides[i] = is
		}
	}
	made := make([]madeSet, 0, 8) // the tables hold the same sets
	for i, t := range rs.Tables {
		n := *t
		n.Sets = slices.Clone(t.Sets)
		for k, s := range n.Sets {
			from, generated := s.Source.(*source)
			if !generated {
				continue
			}
			is := out.insteadOf(rs, from.written)
			if is == from.written {
				continue
			}
			at := slices.IndexFunc(made, func(m madeSet) bool { return m.was == s })
			if at < 0 {
				at = len(made)
				made = append(made, madeSet{was: s, is: regenerated(s, is)})
			}
			n.Sets[k] = made[at].is
		}
		out.Tables[i] = &n
	}
	return out
}

// insteadOf gives what sets are made from that were made from one of rs.
func (out *Ruleset) insteadOf(rs *Ruleset, was *written) *written {
	for i, side := range rs.sides {
		switch was {
		case side.allowed:
			return out.sides[i].allowed
		case side.denied:
			return out.sides[i].denied
		}
	}
	return was
}

// Ruleset is everything that one workload holds in the kernel: the inet table in its namespace
// first, then one guard for each interface. [Compile] makes what is wanted, [Open] reads what is
// there, [Diff] tells the difference. A Ruleset is never written to after it was made.
type Ruleset struct {
	Tables []*Table

	spec  Spec         // what it was compiled from; zero for what was read from the kernel
	sides []judgedSide // likewise
}

// table finds the table of the same place, family and name.
func (rs *Ruleset) table(like *Table) *Table {
	if rs == nil {
		return nil
	}
	return nft.FindTable(rs.Tables, like)
}

// String prints the ruleset as nft does, counters' values left out. The tables of the node come
// after a line that says where they are.
func (rs *Ruleset) String() string {
	var b strings.Builder
	for i, t := range rs.Tables {
		if i > 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "# in the %s's namespace\n", t.Place)
		t.Print(&b)
	}
	return b.String()
}

// Diff tells how to get from one ruleset to the other, in the order in which it must be done. It is
// pure; no change means nothing to do. have may be nil.
//
// Only elements are touched where only elements differ. A chain whose rules differ has them replaced
// in the same transaction; its hook stays registered. A table that cannot be brought there by
// increments (a set of another type, a hook or policy that is not ours) is deleted and made anew,
// also in one transaction.
func Diff(have, want *Ruleset) []Change {
	var tables []*Table
	if have != nil {
		tables = have.Tables
	}
	// A connection that passed with an alert must be logged again when new rules drop it.
	return nft.Diff(tables, want.Tables, func(s *Set) bool { return s.Dynamic && s.Size == DeniedSize })
}
