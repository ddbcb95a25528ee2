package firewall

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BenchmarkAdopt measures the cost of one workload at a daemon start when nothing has changed and the holder kept its
// socket: the rules are read and found to be current. Compare CPU time and allocations.
func BenchmarkAdopt(b *testing.B) {
	node := newTestNode(b)
	w := node.workload(b)
	e := sample.Many(25)
	sides := both(egress(e...), ingress(e...))
	w.apply(b, policy.Enforce, sides)
	held, err := w.ns.Hold()
	if err != nil {
		b.Fatal(err)
	}
	defer held.Close()
	left := w.ns.Left()
	if err := w.ns.Close(); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.ResetTimer()
	before := kerneltest.ProcessTime(b)
	for b.Loop() {
		want := Compile(w.spec(policy.Enforce, sides))
		ns, err := Open(Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Socket: held, Want: want, Left: left, Untouched: true})
		if err != nil {
			b.Fatal(err)
		}
		if n, err := ns.Apply(want); err != nil || n != 0 {
			b.Fatalf("%d changes, %v", n, err)
		}
		if err := ns.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((kerneltest.ProcessTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
}
