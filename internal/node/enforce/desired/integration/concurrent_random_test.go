//go:build !race

package desired_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Each node edits its own ports, and records travel at random.
func TestConcurrentEditsLoseNothing(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dice := rand.New(rand.NewPCG(seed, 1))
			h := newHosts(t, 3)
			var want []string
			for port := 100; port < 116; port += 2 {
				want = append(want, fmt.Sprint("allow ", port))
				h.run(dice.IntN(3), want[len(want)-1])
				h.send(dice.IntN(3), dice.IntN(3), allClasses...)
			}
			h.run(dice.IntN(3), "deny 80")
			h.heal()
			h.expect(append(want, "deny 80", "allow 81"))
		})
	}
}
