//go:build !race

package protect_test

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

func TestConsequences(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("next.yaml", []byte(nextPolicy), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		for _, with := range []situation{missingNode, follower, stoppedJob, carriedMode, unusedCall, seenLookup} {
			t.Run(name+"/"+string(with), func(t *testing.T) { checkCell(t, rollout.Action(name), rows[name], with) })
		}
	}
}
