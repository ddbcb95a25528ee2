package firewall

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// tracked returns the number of connections that connection tracking knows in a namespace. It stays zero unless a rule
// has enabled tracking there.
func tracked(t testing.TB, path string) int {
	t.Helper()
	const counter = "/proc/sys/net/netfilter/nf_conntrack_count"
	if _, err := os.Stat(counter); os.IsNotExist(err) {
		return 0 // nothing has loaded nf_conntrack
	}
	out := kerneltest.In(t, path, "cat", counter)
	n, err := strconv.Atoi(strings.TrimSpace(out))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestNoConnectionTracking checks that no ruleset enables connection tracking, in the workload's namespace or the
// node's, while packets are passed, dropped and rejected. The last row is a control that shows that the test would
// detect it.
func TestNoConnectionTracking(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 53)
	listed := both(egress(allows(server)...), ingress(allows(server)...))
	answers := both(egress(allows(client)...), ingress(allows(client)...))
	blocks := both(egress(allBlocks()...), ingress(allBlocks()...))
	traffic := func(t *testing.T, passes bool) {
		for _, v6 := range []bool{false, true} {
			for _, p := range probes {
				if got := p.try(client, server, v6, kerneltest.Patience(passes)); got != passes {
					t.Errorf("%s %s: answered %v, want %v", familyName(v6), p.name, got, passes)
				}
			}
		}
	}
	for _, guarded := range []bool{true, false} {
		if !guarded {
			for _, w := range []*testWorkload{client, server} {
				w.unguarded()
			}
		}
		for _, row := range []struct {
			name           string
			mode           policy.Mode
			client, server policy.Sides
			passes         bool
		}{
			{"learn", policy.Learn, policy.Sides{}, policy.Sides{}, true},
			{"alert", policy.AlertMode, both(egress(), ingress()), both(egress(), ingress()), true},
			{"exact", policy.Enforce, listed, answers, true},
			{"blocks", policy.Enforce, blocks, blocks, true},
			{"open, others denied", policy.Enforce, denyOut(policy.Sides{}, everything(client)...), denyIn(policy.Sides{}, everything(server)...), true},
			{"names", policy.Enforce, rulesettest.WithNames(Spec{Sides: listed}).Sides, answers, true},
			{"dropped", policy.Enforce, both(egress(), ingress()), both(egress(), ingress()), false},
			{"rejected", policy.Enforce, sample.Rejecting(both(egress(), ingress())), sample.Rejecting(both(egress(), ingress())), false},
		} {
			t.Run(fmt.Sprintf("guarded=%v/%s", guarded, row.name), func(t *testing.T) {
				client.apply(t, row.mode, row.client)
				server.apply(t, row.mode, row.server)
				traffic(t, row.passes)
				for _, path := range []string{client.path, server.path, node.path} {
					if n := tracked(t, path); n != 0 {
						t.Errorf("%s: %d connections are tracked", path, n)
					}
				}
			})
		}
	}
	client.apply(t, policy.Enforce, listed)
	server.apply(t, policy.Enforce, answers)
	kerneltest.Load(t, client.path, "table inet other {\n chain c {\n type filter hook output priority 0;\n ct state established accept\n }\n}")
	if !client.talks("udp", netip.AddrPortFrom(server.v4, 53), kerneltest.Patience(true)) {
		t.Error("no answer beside another program's connection tracking")
	}
	if tracked(t, client.path) == 0 {
		t.Error("another program's rule asks for connection tracking, and this test does not see it")
	}
}
