package firewall

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestReadDuringResize reads a set while many elements are added, which makes the kernel resize it. The
// result must be the set before or after the change. A dump that omits some elements and repeats others would cause
// allowed peers to be deleted.
func TestReadDuringResize(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	few, many := sample.Many(8), sample.Many(30000)
	const manyOf4 = 22500 // a quarter is IPv6
	for range 5 {
		w := node.workload(t)
		w.apply(t, policy.Enforce, both(egress(few...), ingress()))
		s, err := nft.OpenSocket(w.ns.file, w.path)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() { // ends when it has read the set with all its elements three times
			defer close(done)
			for full := 0; full < 3; {
				set := &Set{Name: "egress4"}
				err := s.ReadElements(&Table{Family: FamilyINet, Name: TableName}, set, "test")
				switch n := len(set.Members); {
				case errors.Is(err, nft.ErrAgain): // the change interrupted the dump
				case err != nil:
					t.Error(err)
					return
				case nft.HasDuplicates(set.Members), full > 0 && n != manyOf4:
					t.Errorf("%d elements, some twice: %v; %d are there", n, nft.HasDuplicates(set.Members), manyOf4)
					full++
				case n == manyOf4:
					full++
				}
			}
		}()
		w.apply(t, policy.Enforce, both(egress(many...), ingress()))
		<-done
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestOversizedTableIsNotRead fills our table, or one that looks like a leftover of ours, while it has no owner. The next
// daemon must replace the rules without reading all of that into memory.
func TestOversizedTableIsNotRead(t *testing.T) {
	node := newTestNode(t)
	w := node.workload(t)
	sides := both(egress(sample.Many(10)...), ingress())
	w.apply(t, policy.Enforce, sides)
	if err := w.ns.Close(); err != nil {
		t.Fatal(err)
	}
	nft.MostElements = 1000
	t.Cleanup(func() { nft.MostElements = 4 << 20 })
	var much strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&much, "10.99.%d.%d . tcp . 80,", i/250, i%250)
	}
	stray := TableName + "-0123456789abcdef"
	kerneltest.Load(t, w.path, fmt.Sprintf("table inet %s { set egress4 { type ipv4_addr . inet_proto . inet_service; elements = { %s }; }; }", stray, much.String()))
	kerneltest.In(t, w.path, "nft", "add element inet "+TableName+" egress4 { "+strings.TrimSuffix(much.String(), ",")+" }")
	var rules strings.Builder
	for range nft.MostParts + 500 {
		fmt.Fprintf(&rules, "add rule inet %s output accept\n", TableName)
	}
	kerneltest.Load(t, w.path, rules.String())
	w.open(t)
	for _, have := range w.ns.have.Tables {
		for _, c := range have.Chains {
			if len(c.Rules) > nft.MostParts {
				t.Errorf("%d rules of chain %s were read", len(c.Rules), c.Name)
			}
		}
		if have.Name == stray && len(have.Sets) > 0 {
			t.Error("the left-over was read")
		}
		for _, s := range have.Sets {
			if n := len(s.Members); n > nft.MostElements {
				t.Errorf("%d elements of %s %s were read", n, have.Name, s.Name)
			}
		}
	}
	w.apply(t, policy.Enforce, sides)
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
	if list := kerneltest.In(t, w.path, "nft", "list", "tables"); strings.Contains(list, stray) {
		t.Errorf("left: %s", list)
	}
}
