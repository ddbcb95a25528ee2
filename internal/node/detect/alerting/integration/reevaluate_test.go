package alerting_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestReevaluateWithQuarantines verifies that a connection that only a quarantine denies counts as allowed exactly while
// there is none.
func TestReevaluateWithQuarantines(t *testing.T) {
	t.Run("outside host", func(t *testing.T) { reevaluateCall(t, "198.51.100.7", identity.TCP, 443) })
	t.Run("resolver", func(t *testing.T) { reevaluateCall(t, "192.0.2.53", identity.UDP, 53) })
}

func reevaluateCall(t *testing.T, server string, protocol identity.Protocol, port uint16) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Index.SetResolvers([]netip.Addr{netip.MustParseAddr("192.0.2.53")})
	n.Alerts.List.Now = func() time.Time { return now }
	quarantine, err := state.QuarantineSet("shop", "a test")
	if err != nil {
		t.Fatal(err)
	}
	n.Desired.Quarantine("web-1", quarantine)
	n.Alerting.Reevaluate()
	n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.Denied, Direction: policy.Egress,
		Verdict: policy.Deny, Count: 1, Protocol: protocol, Port: port,
		Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr(server)})
	if got := sentences(n, &now); len(got) != 1 {
		t.Fatalf("alerts %q, want one", got)
	}
	for _, set := range []*policy.Set{quarantine, nil, quarantine} {
		n.Desired.Quarantine("web-1", set)
		n.Alerting.Reevaluate()
		if e := n.Alerts.List.List()[0].Details.Edges[0]; e.Passed.IsZero() != (set != nil) {
			t.Errorf("quarantined %t: allowed since %v", set != nil, e.Passed)
		}
	}
}
