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
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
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

// BenchmarkQueryFilterMemory loads the filters of 110 pods with ten names each. It reads the kernel's memory for the
// whole machine, so other activity adds noise.
func BenchmarkQueryFilterMemory(b *testing.B) {
	const pods = 110
	s, err := nft.Open(kerneltest.Namespace(b))
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	filter, err := NewQueryFilter(benchPatterns(10), false)
	if err != nil {
		b.Fatal(err)
	}
	tables := Compile(Spec{Mode: policy.Enforce, Queries: filter}).Tables[1:]

	before, began := unreclaimableKiB(b), kerneltest.ProcessTime(b)
	for i := range pods {
		tables[0].Name = fmt.Sprint("pod", i)
		if err := s.CommitChanges(0, nft.Diff(nil, tables, nil)...); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((kerneltest.ProcessTime(b)-began).Milliseconds())/pods, "CPU-ms/pod")
	time.Sleep(time.Second) // the kernel frees the transactions in the background
	b.ReportMetric((unreclaimableKiB(b)-before)/1024, "MiB/110-pods")
	b.ReportMetric(0, "ns/op")
}

func unreclaimableKiB(b *testing.B) (sum float64) {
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
