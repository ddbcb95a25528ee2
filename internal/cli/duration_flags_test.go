package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestDurationFlagsTakeDays(t *testing.T) {
	root, sub := &cobra.Command{Use: "root"}, &cobra.Command{Use: "sub"}
	got := sub.Flags().Duration("idle", 0, "")
	root.AddCommand(sub)
	ExtendDurations(root)

	for text, want := range map[string]time.Duration{"30d": 720 * time.Hour, "90m": 90 * time.Minute, "-1s": -time.Second} {
		if err := sub.Flags().Set("idle", text); err != nil || *got != want {
			t.Errorf("%s: got %v, %v; want %v", text, *got, err, want)
		}
	}
	if sub.Flags().Set("idle", "soon") == nil || strings.Contains(sub.Flags().FlagUsages(), "default") {
		t.Errorf("want an error for a word, and no default in %q", sub.Flags().FlagUsages())
	}
}
