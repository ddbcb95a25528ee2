package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BenchmarkBlocks reports the CPU time of a datagram that the last of some blocks allows, relative to that with all blocks
// in a set. Each iteration is one round with both rulesets.
func BenchmarkBlocks(b *testing.B) {
	for _, v6 := range []bool{false, true} {
		for _, n := range []int{1, ruleset.MaxInlineBlocks, 1000} {
			b.Run(fmt.Sprintf("%s/%d", familyName(v6), n), func(b *testing.B) { benchmarkBlocks(b, v6, n) })
		}
	}
}

func benchmarkBlocks(b *testing.B, v6 bool, blocks int) {
	node := newTestNode(b)
	client, server := node.workload(b), node.workload(b)
	var sink net.PacketConn
	if err := netns.Enter(server.path, func() (err error) { sink, err = net.ListenPacket("udp", ":443"); return err }); err != nil {
		b.Fatal(err)
	}
	defer sink.Close()
	conn, err := client.dial("udp", netip.AddrPortFrom(server.addr(v6), 443), time.Second)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()

	entries := append(sample.Blocks(blocks-1), testEntry("10.77.0.0/24", identity.UDP, 443, 443), testEntry("fd77::/64", identity.UDP, 443, 443))
	spec := client.spec(policy.Enforce, both(egress(entries...), ingress()))
	rulesets := []*Ruleset{ruleset.CompileGrouped(spec), Compile(spec)}
	client.open(b)
	var ratios, times []float64
	for b.Loop() {
		var took [2]float64
		for i, rs := range rulesets {
			if _, err := client.ns.Apply(rs); err != nil {
				b.Fatal(err)
			}
			took[i] = datagramNanoseconds(b, conn)
		}
		ratios, times = append(ratios, took[1]/took[0]), append(times, took[1])
	}
	slices.Sort(ratios)
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2], "ns/op")
	b.ReportMetric(ratios[len(ratios)/2], "ratio")
}

// datagramNanoseconds returns the CPU time for sending a datagram, in the fastest of some bursts.
func datagramNanoseconds(b *testing.B, conn net.Conn) float64 {
	const bursts, datagrams = 10, 200
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	now := func() int64 {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
			b.Fatal(err)
		}
		return t.Nano()
	}
	data := make([]byte, 40)
	var took []int64
	for range bursts {
		began := now()
		for range datagrams {
			if _, err := conn.Write(data); err != nil {
				b.Fatal(err)
			}
		}
		took = append(took, now()-began)
	}
	return float64(slices.Min(took)) / datagrams
}
