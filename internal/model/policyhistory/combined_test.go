package policyhistory

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

func TestCombinedGeneration(t *testing.T) {
	edit := func(n uint64, before, after string) Generation {
		text := func(s string) *PolicyState { return &PolicyState{Text: HashOf(s), From: state.SourceAPI} }
		return Generation{Number: n, Changes: []PolicyChange{{Slot: "Policy/shop/db", Before: text(before), After: text(after)}}}
	}
	combined := edit(5, "b", "d")
	combined.Combines = 3
	for name, c := range map[string]struct {
		other []Generation
		want  int
	}{
		"complete":       {[]Generation{edit(6, "d", "e"), edit(5, "c", "d"), {Number: 4}, edit(3, "b", "c"), edit(2, "a", "b")}, 2},
		"pruned":         {[]Generation{edit(5, "c", "d")}, 0},
		"other numbers":  {[]Generation{edit(4, "c", "d"), edit(3, "b", "c")}, 0},
		"combined there": {[]Generation{combined}, 0},
	} {
		if parts := combined.Parts(c.other); len(parts) != c.want {
			t.Errorf("%s: %d parts, want %d", name, len(parts), c.want)
		}
	}

	l := Log{Storage: &Memory{List: []Generation{edit(6, "d", "e"), combined, edit(2, "a", "b")}}}
	for n := range uint64(7) {
		undo, rollback := l.CheckSeparate(n, false), l.CheckSeparate(n, true)
		if (undo != nil) != (3 <= n && n <= 5) || (rollback != nil) != (n == 3 || n == 4) {
			t.Errorf("change %d: undo %v, rollback %v", n, undo, rollback)
		}
	}
}
