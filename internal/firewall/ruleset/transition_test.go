package ruleset

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// egressSpec returns a spec that allows and denies TCP/80 to the given peers.
func egressSpec(allowed, denied []string) Spec {
	list := func(peers []string) policy.List {
		var entries []policy.Entry
		for _, peer := range peers {
			entries = append(entries, sample.Entry(peer, identity.TCP, 80, 80))
		}
		return policy.ListOf(entries...)
	}
	return Spec{Mode: policy.Enforce, Sides: policy.Sides{Egress: policy.Side{Isolated: true, Entries: list(allowed), Denied: list(denied)}}}
}

func TestPhasesAllowMoreBeforeLess(t *testing.T) {
	a := []string{"10.0.0.1"}
	b := []string{"10.0.0.2"}
	all := []string{"10.0.0.0/8"}
	for name, tt := range map[string]struct {
		have, want Spec
		more, less []nft.Op
	}{
		"a permission moves": {egressSpec(a, nil), egressSpec(b, nil), []nft.Op{nft.AddElements}, []nft.Op{nft.DeleteElements}},
		"a denial moves":     {egressSpec(all, a), egressSpec(all, b), []nft.Op{nft.DeleteElements}, []nft.Op{nft.AddElements}},
		"a block changes in one transaction": {
			egressSpec([]string{"10.0.0.0/24"}, nil), egressSpec(all, nil), []nft.Op{nft.DeleteElements, nft.AddElements}, nil},
	} {
		phases, _ := InPhases(Diff(CompileGrouped(tt.have), CompileGrouped(tt.want)))
		got := fmt.Sprint(opsOf(phases.More), opsOf(phases.Rules), opsOf(phases.Less))
		if want := fmt.Sprint(tt.more, []nft.Op{}, tt.less); got != want {
			t.Errorf("%s: operations %s, want %s: %v", name, got, want, phases)
		}
	}
}

func opsOf(changes []nft.Change) (ops []nft.Op) {
	for _, c := range changes {
		ops = append(ops, c.Op)
	}
	return ops
}

// A block with a denial inside it must not be allowed before that denial exists.
func TestTransitionDeniesFirst(t *testing.T) {
	have := egressSpec([]string{"10.0.0.0/24"}, []string{"10.0.0.1"})
	want := egressSpec([]string{"10.0.1.0/24"}, []string{"10.0.1.1"})
	bothDenied := []string{"10.0.0.1", "10.0.1.1"}
	steps := Transition(have, want)
	if len(steps) != 2 {
		t.Fatalf("%d steps, want 2", len(steps))
	}
	for i, allowed := range []string{"10.0.0.0/24", "10.0.1.0/24"} {
		if !steps[i].Equal(egressSpec([]string{allowed}, bothDenied)) {
			t.Errorf("step %d denies %v, want %v", i, steps[i].Sides.Egress.Denied.Slice(), bothDenied)
		}
	}
	if steps := Transition(have, egressSpec([]string{"10.0.1.0/24"}, []string{"10.0.0.1"})); steps != nil {
		t.Errorf("%d steps although the denials stay", len(steps))
	}
}
