package ruleset

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// Ruleset is the tables of one workload: the inet table in its namespace, followed by the guards of its interfaces. It
// is immutable.
type Ruleset struct {
	Tables []*nft.Table

	spec   Spec   // zero if the ruleset was read from the kernel
	sides  []Side // nil if the ruleset was read from the kernel
	census census // nil if the ruleset was read from the kernel
}

func (rs *Ruleset) isCompiled() bool { return rs.sides != nil }

// FindTable returns the table of rs with the same namespace, family and name as like, or nil.
func FindTable(rs *Ruleset, like *nft.Table) *nft.Table {
	if rs == nil {
		return nil
	}
	return nft.FindTable(rs.Tables, like)
}

// String formats the ruleset as nft does, without the values of counters. A comment before each table names its
// namespace.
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

// Diff returns the changes that transform the ruleset have into want, in the order in which they must be applied. have
// may be nil.
//
// Sets change by their elements. A chain whose rules differ gets all of them replaced, and its hook stays registered. A
// table that cannot be changed in place, because a set has another type or a chain has another hook or policy, is
// deleted and created again in one transaction.
func Diff(have, want *Ruleset) []nft.Change {
	var tables []*nft.Table
	if have != nil {
		tables = have.Tables
	}
	// A connection that passed with an alert must be logged again when new rules drop it.
	isDeniedSet := func(s *nft.Set) bool { return s.Dynamic && nftnames.IsDeniedSet(s.Name) }
	return nft.Diff(tables, want.Tables, isDeniedSet)
}

// WithTables returns a copy of a ruleset that has other tables.
func WithTables(rs *Ruleset, tables []*nft.Table) *Ruleset {
	out := *rs
	out.Tables = tables
	return &out
}

// SpecOf returns the spec that a ruleset was compiled from. It is zero if the ruleset was read from the kernel.
func SpecOf(rs *Ruleset) Spec { return rs.spec }
