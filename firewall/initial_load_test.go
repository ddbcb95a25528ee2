package firewall

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestInitialLoadActivatesAtOnce reads the table after each request of the first Apply. It must have no chain until
// it is complete.
func TestInitialLoadActivatesAtOnce(t *testing.T) {
	t.Parallel()
	for _, entries := range []int{10, loadedAtOnce + 1, 5 * loadedAtOnce} {
		w := newTestNode(t).workload(t)
		w.open(t)
		want := Compile(w.spec(policy.Enforce, egress(sample.Many(entries)...)))
		observer, err := nft.Open(w.path)
		if err != nil {
			t.Fatal(err)
		}
		defer observer.Close()
		unfinished := 0
		complete := 0
		w.ns.workloadSock.Fault = func(done bool) error {
			state, err := observer.ReadTable(want.Tables[0])
			switch {
			case err != nil || state == nil || !done:
			case len(state.Table.Chains) == 0:
				unfinished++
			default:
				complete++
				if changes := nft.Diff([]*Table{state.Table}, want.Tables[:1], nil); len(changes) > 0 {
					t.Errorf("%d entries: the table has chains, but lacks %v", entries, changes)
				}
			}
			return err
		}
		if _, err := w.ns.Apply(want); err != nil {
			t.Fatal(err)
		}
		w.ns.workloadSock.Fault = nil
		if complete == 0 || entries == 10 && unfinished > 0 || entries == 5*loadedAtOnce && unfinished == 0 {
			t.Errorf("%d entries: the table was unfinished %d times and complete %d times", entries, unfinished, complete)
		}
	}
}

// TestInterruptedInitialLoad stops the first Apply after each of its transactions. Both a retry and a restart must
// complete the table, and a restart must not take the partial sets for a policy.
func TestInterruptedInitialLoad(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	sides := egress(sample.Many(3 * loadedAtOnce)...)
	for _, restart := range []bool{false, true} {
		for allowed := 1; allowed <= 3; allowed++ {
			w := node.workload(t)
			w.open(t)
			before := generation(t, w.path)
			w.ns.workloadSock.Fault = func(bool) error {
				if generation(t, w.path)-before >= uint32(allowed) {
					return unix.EIO
				}
				return nil
			}
			if _, err := w.ns.Apply(Compile(w.spec(policy.Enforce, sides))); err == nil {
				t.Fatalf("Apply needed only %d transactions", allowed)
			}
			w.ns.workloadSock.Fault = nil
			if restart {
				w.close(t)
				w.open(t)
				if w.ns.ActiveSides(policy.Enforce).Egress.Isolated {
					t.Errorf("after %d transactions: the partial sets count as the active policy", allowed)
				}
				if !slices.Contains(w.ns.Missing(), "inet "+TableName) {
					t.Errorf("after %d transactions: missing tables are %v", allowed, w.ns.Missing())
				}
			}
			w.apply(t, policy.Enforce, sides)
			if err := w.ns.Check(); err != nil {
				t.Errorf("after %d transactions, restart %v: %v", allowed, restart, err)
			}
		}
	}
}
