package alert

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestTitle checks the short summaries of alerts.
func TestTitle(t *testing.T) {
	to := func(edges ...Edge) Alert {
		return Alert{Kind: DeniedBy, Client: Party{Service: "shop/web"}, Server: Party{Service: "shop/db"}, Protocol: identity.TCP, Port: 5432,
			Verdict: policy.Deny, Reason: "because", Details: &Details{Edges: edges}}
	}
	scan, other, let := to(), to(), to(Edge{})
	scan.Kind, scan.Ports, other.Kind, let.Verdict = PortScan, 12, Tamper, policy.Alert
	passes, cache := Edge{Passed: time.Now()}, Edge{Server: "shop/cache", Protocol: identity.TCP, Port: 6379, Reason: "no rule allows it", Until: "generation 7"}
	for _, c := range []struct {
		alert Alert
		want  string
	}{
		{to(Edge{}), "shop/web → shop/db TCP/5432: blocked"},
		{let, "shop/web → shop/db TCP/5432: let through"},
		{to(passes), "shop/web → shop/db TCP/5432: blocked, passes now"},
		{to(passes, passes), "shop/web tries 2 new calls: blocked, passes now"},
		{to(passes, cache), "shop/web → shop/cache TCP/6379: blocked"},
		{to(Edge{}, Edge{Until: "generation 7"}), "shop/web makes 2 calls that policy denies: blocked"},
		{scan, "shop/web scans 12 ports of shop/db"},
		{other, "because"},
	} {
		if got := TitleOf(&c.alert); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	one := to(passes, cache)
	one.ID = "abc"
	if reported := one.forDelivery(); reported.Reason != cache.Reason || reported.Advice != "passed until generation 7; if this is expected: bulkhead allow abc shop/cache:TCP/6379; if not: bulkhead deny abc shop/cache:TCP/6379" {
		t.Errorf("of two edges one passes again: %q, %q", reported.Reason, reported.Advice)
	}
}
