package query

import (
	"strings"
	"testing"
	"time"
)

func TestWrongClocks(t *testing.T) {
	for want, got := range map[string][]string{
		"the clock of c is 5h0m0s ahead of that of b": clockWarnings(map[string]time.Duration{"a": 0, "b": time.Second, "c": 5*time.Hour + time.Second}),
		"the clock of c is 1h0m0s behind that of a":   clockWarnings(map[string]time.Duration{"a": 0, "b": time.Second, "c": -time.Hour}),
	} {
		if len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := clockWarnings(map[string]time.Duration{"a": 0, "b": 8 * time.Second}); len(got) > 0 {
		t.Errorf("a healthy cluster: %q", got)
	}
}
