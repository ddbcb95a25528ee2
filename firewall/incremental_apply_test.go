//go:build !race

package firewall

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestKernelFollowsIncrements applies many incremental changes to the kernel and verifies the active rules.
func TestKernelFollowsIncrements(t *testing.T) {
	t.Parallel()
	node, inside := kerneltest.Namespace(t), kerneltest.Namespace(t)
	kerneltest.Run(t, "ip", "-n", filepath.Base(node), "link", "add", "host0", "type", "veth", "peer", "name", "eth0", "netns", filepath.Base(inside))
	rnd := rand.New(rand.NewPCG(18, 6))
	ns := testOpen(t, Config{NetNS: inside, Node: node, Interfaces: []Interface{rulesettest.Interface("host0")}})
	spec := Spec{Mode: policy.Enforce, Sides: sample.BeforeSteps(), Interfaces: []Interface{rulesettest.Interface("host0")}}
	const rounds = 1500
	for round := range rounds {
		if _, err := ns.Apply(Compile(spec)); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if round%100 == 0 || round == rounds-1 {
			if err := ns.Check(); err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
			spec.Sides = policy.Sides{Egress: sample.Unshared(spec.Sides.Egress), Ingress: sample.Unshared(spec.Sides.Ingress)}
			if n, err := ns.Apply(Compile(spec)); err != nil || n != 0 {
				t.Fatalf("round %d: %d changes to the same, made from nothing: %v", round, n, err)
			}
		}
		sample.Step(rnd, &spec.Sides)
	}
}
