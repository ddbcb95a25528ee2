package firewall

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// benchPatterns returns the internal names and n others.
func benchPatterns(n int) []string {
	patterns := policy.LookupRules{}.Patterns()
	for i := range n {
		patterns = append(patterns, fmt.Sprintf("api.vendor%d.example", i))
	}
	return patterns
}

// BenchmarkQueryFilter reports the CPU time of a lookup, for both ends, as a multiple of that without a filter. The
// figures are medians of interleaved rounds.
func BenchmarkQueryFilter(b *testing.B) {
	const rounds, queries = 21, 1000
	plain, few, most := newQueryLab(b), newQueryLab(b), newQueryLab(b)
	plain.restrict(b, policy.Enforce)
	few.restrict(b, policy.Enforce, benchPatterns(10)...)
	most.restrict(b, policy.Enforce, benchPatterns(policy.MaxLookupNames)...)
	measure := func(l *queryLab, name string) float64 {
		c, query := dnstest.Dial(b, l.path, "udp", l.servers[0]), dnstest.Query(name, false)
		defer c.Close()
		began := kerneltest.ProcessTime(b)
		for range queries {
			if _, err := dnstest.Ask(c, query); err != nil {
				b.Fatal(err)
			}
		}
		return float64(kerneltest.ProcessTime(b) - began)
	}

	ratios := map[string][]float64{}
	for range rounds * b.N {
		base := measure(plain, "api.vendor1.example")
		for unit, cost := range map[string]float64{
			"x-10-names":  measure(few, "api.vendor1.example"),
			"x-256-names": measure(most, "api.vendor1.example"),
			"x-internal":  measure(few, "checkout.shop.svc.cluster.local"),
			"x-denied":    measure(few, "api.unknown.example"),
		} {
			ratios[unit] = append(ratios[unit], cost/base)
		}
	}
	for unit, list := range ratios {
		slices.Sort(list)
		b.ReportMetric(list[len(list)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkQueryFilterLoad restricts the lookups of 110 running pods to ten names each. It reports the CPU time for the
// first pod and the mean for the others, with that for compiling their lists. It reads the kernel's memory for the whole
// machine, so other activity adds noise.
func BenchmarkQueryFilterLoad(b *testing.B) {
	const pods = 110
	for _, c := range []struct {
		name            string
		lists           int
		prefix          string
		withoutNodeSide bool
	}{
		{name: "1 list", lists: 1},
		{name: "22 lists", lists: 22},
		{name: "110 lists", lists: pods},
		{name: "22 lists with wildcards", lists: 22, prefix: "*."},
		{name: "1 list in the namespaces", lists: 1, withoutNodeSide: true},
	} {
		b.Run(c.name, func(b *testing.B) {
			node := newTestNode(b)
			guards := node.guards(b)
			var labs []*queryLab
			for range pods {
				l := &queryLab{testWorkload: node.workload(b)}
				l.ifc.HostIndex = hostIndex(b, node, l.ifc.Host)
				if c.withoutNodeSide {
					l.unguarded()
				}
				l.ns = testOpen(b, Config{NetNS: l.path, Node: node.path, Interfaces: []Interface{l.ifc}, Guards: guards})
				l.restrict(b, policy.Enforce)
				labs = append(labs, l)
			}

			before := unreclaimableKiB(b)
			var first, others time.Duration
			for i, l := range labs {
				patterns := benchPatterns(0)
				for n := range 10 {
					patterns = append(patterns, fmt.Sprintf("%sapi.vendor%d-%d.example", c.prefix, n, i%c.lists))
				}
				began := kerneltest.ProcessTime(b)
				l.restrict(b, policy.Enforce, patterns...)
				if took := kerneltest.ProcessTime(b) - began; i == 0 {
					first = took
				} else {
					others += took
				}
			}
			b.ReportMetric(first.Seconds()*1000, "CPU-ms/first-pod")
			b.ReportMetric(others.Seconds()*1000/(pods-1), "CPU-ms/pod")
			b.ReportMetric((unreclaimableKiB(b)-before)/1024, "MiB/110-pods")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func unreclaimableKiB(b *testing.B) (sum float64) {
	time.Sleep(2 * time.Second) // the kernel frees transactions and namespaces in the background
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		b.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?:SUnreclaim|VmallocUsed): +(\d+)`).FindAllSubmatch(text, -1) {
		n, _ := strconv.ParseFloat(string(m[1]), 64)
		sum += n
	}
	return sum
}
