package names

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/aliases"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BenchmarkLimits measures the CPU time of one more response, with a table at 1 % of its limit and with a full one.
func BenchmarkLimits(b *testing.B) {
	answer := func(domain string, name, host int) flow.Answer {
		addr := netip.AddrFrom4([4]byte{198, 18 + byte(host>>16&1), byte(host >> 8), byte(host)})
		return flow.Answer{Names: []string{fmt.Sprintf("t%d.%s", name, domain)}, Addrs: []flow.AnswerAddr{{Addr: addr}}}
	}
	for _, table := range []struct {
		name  string
		limit int
		event func(t *Tracker, i int)
	}{
		{"names at one address", 32768, func(t *Tracker, i int) { t.learn(answer("a.example", i, 1)) }},
		{"addresses of one wildcard", 32768, func(t *Tracker, i int) { t.learn(answer("a.example", i, i)) }},
		{"all pairs", 60000, func(t *Tracker, i int) { t.learn(answer([]string{"a.example", "b.example"}[i%2], i, i)) }},
		{"pairs without a rule", 2048, func(t *Tracker, i int) { t.learn(answer("c.example", i, i)) }},
		{"HTTPS targets", 256, func(t *Tracker, i int) {
			a := answer("a.example", 1, 1)
			a.Targets = []flow.AnswerTarget{{Name: fmt.Sprintf("t%d.cdn.example", i)}}
			t.learn(a)
		}},
		{"aliases", aliases.Max, func(t *Tracker, i int) {
			t.learn(answer("a.example", 1, 1))
			targets := []dnspacket.Target{{Name: fmt.Sprintf("t%d.cdn.example", i)}}
			t.Aliases.Learn(dnspacket.Lookup{Name: "t1.a.example", Targets: targets}, time.Now())
		}},
	} {
		for _, percent := range []int{1, 100} {
			b.Run(fmt.Sprintf("%s/%d%%", table.name, percent), func(b *testing.B) {
				const events = 8192 // spans several evictions
				size := table.limit * percent / 100
				var spent time.Duration
				done := 0
				for ; done < b.N*events; done += min(size, events) {
					t := New(monitor.Scope{Env: &env.Env{Config: &config.Config{}, Now: time.Now, Index: identity.NewIndex("")}}, func() {})
					t.applied, t.entries = true, []policy.NameEntry{{Name: "*.a.example"}, {Name: "*.b.example"}}
					t.known.SetPatterns([]string{"*.a.example", "*.b.example"})
					for i := range size {
						table.event(t, i)
					}

					began := kerneltest.ProcessTime(b)
					for i := range min(size, events) {
						table.event(t, size+i)
					}
					spent += kerneltest.ProcessTime(b) - began
				}
				b.ReportMetric(float64(spent)/float64(done), "ns/op")
			})
		}
	}
}
