package firewall

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// cpuTime returns the user and system time of the process. Unlike wall time, it is reproducible on a shared machine.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkOnePeer measures compiling and applying the addition and removal of one peer, including the guard, for a
// workload with n other peers.
func BenchmarkOnePeer(b *testing.B) {
	for _, n := range []int{10, 10_000, 100_000} {
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			b.Run(fmt.Sprintf("peers=%d/%s", n, dir), func(b *testing.B) { benchOnePeer(b, n, dir) })
		}
	}
}

func benchOnePeer(b *testing.B, n int, dir policy.Direction) {
	w := newTestNode(b).workload(b)
	list := policy.ListOf(sample.Many(n)...)
	node := policy.ListOf(testEntry("10.77.0.1", identity.AnyProtocol, 0, 0))
	sides := policy.Sides{Egress: policy.Side{Isolated: true, Entries: list}, Ingress: policy.Side{Isolated: true, Entries: node}}
	side := &sides.Egress
	if dir == policy.Ingress {
		sides.Egress.Entries, sides.Ingress.Entries = list, list.With(netip.MustParseAddr("10.77.0.1"), node.Slice()...)
		side = &sides.Ingress
	}
	ns := testOpen(b, Config{NetNS: w.path, Node: w.node.path, Interfaces: []Interface{w.ifc}})
	rs := Compile(w.spec(policy.Enforce, sides))
	if _, err := ns.Apply(rs); err != nil {
		b.Fatal(err)
	}
	peer := netip.MustParseAddr("10.200.0.7")
	some := []policy.Entry{testEntry(peer.String(), identity.TCP, 80, 80)}
	var took [2][2]time.Duration // indexed by [addition, removal][compile, apply]
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		side.Entries = side.Entries.With(peer, some[i%2:]...)
		begin := cpuTime()
		rs = ruleset.Next(rs, w.spec(policy.Enforce, sides))
		compiled := cpuTime()
		if n, err := ns.Apply(rs); err != nil || n == 0 {
			b.Fatal(n, err)
		}
		took[i%2][0] += compiled - begin
		took[i%2][1] += cpuTime() - compiled
	}
	for i, what := range []string{"comes", "goes"} {
		for k, step := range []string{"compile", "apply"} {
			b.ReportMetric(float64(took[i][k].Nanoseconds())/1000/float64((b.N+1-i)/2), what+"-"+step+"-µs")
		}
	}
}
