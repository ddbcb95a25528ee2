package firewall

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestEmptySetsAreSmall checks that the kernel memory of an empty set does not depend on its size limit. Buckets for
// 65,535 elements would take 2 MiB for each set, or about 30 MiB for a workload.
func TestEmptySetsAreSmall(t *testing.T) {
	for name, older := range map[string]bool{"limited later": false, "shrunk": true} {
		t.Run(name, func(t *testing.T) { emptySetsAreSmall(t, older) })
	}
}

func emptySetsAreSmall(t *testing.T, older bool) {
	const workloads, most = 8, 8 << 20 // most is the limit for each workload, in bytes
	node := newTestNode(t)
	before := kernelBytes(t)
	for range workloads {
		w := node.workload(t)
		w.open(t)
		w.ns.features.resizes = w.ns.features.resizes && !older
		if _, err := w.ns.Apply(Compile(w.spec(policy.Enforce, egress(sample.Many(10)...)))); err != nil {
			t.Fatal(err)
		}
	}
	// The kernel frees the buckets asynchronously.
	wait.Until(t, "kernel memory of empty sets", func() (any, bool) {
		got := kernelBytes(t) - before
		return got, got < workloads*most
	})
	t.Logf("%d KiB for a workload", (kernelBytes(t)-before)/workloads>>10)
}

// kernelBytes returns the kernel's unreclaimable memory (proc_meminfo(5)).
func kernelBytes(t *testing.T) int64 {
	t.Helper()
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		t.Fatal(err)
	}
	var sum int64
	for _, name := range []string{"SUnreclaim:", "VmallocUsed:"} {
		_, rest, _ := strings.Cut(string(b), name)
		n, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += n << 10
	}
	return sum
}
