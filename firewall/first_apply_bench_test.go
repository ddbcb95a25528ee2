package firewall

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BenchmarkBegin is what the rules of a new workload take, guard included, on a node that has 100 others: all of them,
// and those that an ADD waits for where it gives no IPv6 address. On a busy machine the CPU time is what counts.
func BenchmarkBegin(b *testing.B) {
	for name, ipv6Later := range map[string]bool{"IPv4 and IPv6": false, "IPv4": true} {
		b.Run(name, func(b *testing.B) { benchBegin(b, ipv6Later) })
	}
}

func benchBegin(b *testing.B, ipv6Later bool) {
	node := newTestNode(b)
	for range 100 {
		node.workload(b).apply(b, policy.Learn, policy.Sides{})
	}
	w := node.workload(b)
	spec := w.spec(policy.Learn, policy.Sides{})
	spec.Hear, spec.IPv6Later = true, ipv6Later
	var compiled, opened, applied, cpu time.Duration
	for b.Loop() {
		begin, used := time.Now(), kerneltest.ProcessTime(b)
		want := Compile(spec)
		compiled += time.Since(begin)
		ns, err := Open(Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Want: want})
		if err != nil {
			b.Fatal(err)
		}
		opened += time.Since(begin)
		if _, err := ns.Apply(want); err != nil {
			b.Fatal(err)
		}
		applied += time.Since(begin)
		cpu += kerneltest.ProcessTime(b) - used
		b.StopTimer()
		if err := ns.Remove(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
	for what, d := range map[string]time.Duration{"compile": compiled, "open": opened - compiled, "apply": applied - opened, "cpu": cpu} {
		b.ReportMetric(float64(d.Microseconds())/float64(b.N), what+"-µs")
	}
}
