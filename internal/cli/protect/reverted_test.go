package protect_test

import (
	"strings"
	"testing"
)

func TestLostFileOfAModeGetsNoDuplicate(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes", "Done.")
	first, second := t.TempDir(), t.TempDir()
	s.protect("", "--yes --out "+first, "wrote")
	want := s.sync(first)

	s.protect("", "--yes --out "+second, "wrote")
	unmarked := strings.NewReplacer("---\n", "").Replace
	if got := s.sync(second); unmarked(got) != unmarked(want) || !strings.Contains(got, "workload-mode.db") {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
