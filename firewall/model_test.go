//go:build !race

package firewall

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestKernelFollowsDiff applies the diffs between random rulesets to the kernel and reads the result back.
func TestKernelFollowsDiff(t *testing.T) {
	t.Parallel()
	node, inside := kerneltest.Namespace(t), kerneltest.Namespace(t)
	kerneltest.Run(t, "ip", "-n", filepath.Base(node), "link", "add", "host0", "type", "veth", "peer", "name", "eth0", "netns", filepath.Base(inside))
	rnd := rand.New(rand.NewPCG(5, 6))
	ns := testOpen(t, Config{NetNS: inside, Node: node, Interfaces: []Interface{rulesettest.Interface("host0")}})
	for round := range 80 {
		host := "host0"
		if rnd.IntN(5) == 0 {
			host = ""
		}
		want := Compile(rulesettest.RandomSpec(rnd, host))
		if _, err := ns.Apply(want); err != nil {
			t.Fatalf("round %d: %v\n%s", round, err, want)
		}
		if err := ns.Check(); err != nil {
			t.Fatalf("round %d: %v\n%s", round, err, want)
		}
	}
}

// BenchmarkApplyOneOf10000 measures adding or removing one of 10,000 peers, from compilation to the kernel.
func BenchmarkApplyOneOf10000(b *testing.B) {
	node := newTestNode(b)
	w := node.workload(b)
	sides := []policy.Sides{rulesettest.LargeSpec(0).Sides, rulesettest.LargeSpec(1).Sides}
	w.apply(b, policy.Enforce, sides[0])
	i := 0
	for b.Loop() {
		i++
		w.apply(b, policy.Enforce, sides[i%2])
	}
}
