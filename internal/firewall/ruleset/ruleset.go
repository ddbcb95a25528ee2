package ruleset

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// Ruleset is everything that one workload holds in the kernel: the inet table in its namespace
// first, then one guard for each interface. [Compile] makes what is wanted, firewall.Open reads what is
// there, [Diff] tells the difference. A Ruleset is never written to after it was made.
type Ruleset struct {
	Tables []*nft.Table

	spec   Spec   // what it was compiled from; zero for what was read from the kernel
	sides  []Side // likewise
	census census // likewise
}

// FindTable finds the table of the same place, family and name.
func FindTable(rs *Ruleset, like *nft.Table) *nft.Table {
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
func Diff(have, want *Ruleset) []nft.Change {
	var tables []*nft.Table
	if have != nil {
		tables = have.Tables
	}
	// A connection that passed with an alert must be logged again when new rules drop it.
	return nft.Diff(tables, want.Tables, func(s *nft.Set) bool { return s.Dynamic && s.Size == nftnames.DeniedSize })
}

// WithTables returns a copy of a ruleset that has other tables.
func WithTables(rs *Ruleset, tables []*nft.Table) *Ruleset {
	out := *rs
	out.Tables = tables
	return &out
}

// SpecOf returns the spec that a ruleset was compiled from. It is zero if the ruleset was read from the kernel.
func SpecOf(rs *Ruleset) Spec { return rs.spec }
