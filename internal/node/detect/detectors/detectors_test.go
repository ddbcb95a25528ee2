package detectors_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const anyHost = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]}}`

// TestDetectors verifies the alerts for a service that may call any host, and has learned one.
func TestDetectors(t *testing.T) {
	const learned, other = "198.51.100.1", "198.51.100.2"
	for _, tt := range []struct {
		name, mode, host string
		calls            int
		want             []alert.Kind
	}{
		{"regular calls to the learned host", "enforce", learned, 30, nil},
		{"one call to another host", "enforce", other, 1, []alert.Kind{alert.NewDestination}},
		{"regular calls to another host", "enforce", other, 30, []alert.Kind{alert.Beaconing, alert.NewDestination}},
		{"the same while learning", "learn", other, 30, nil},
	} {
		now := time.Now()
		n := nodetest.New(t, t.TempDir(), &now)
		n.Alerts.List.Now = func() time.Time { return now }
		call := func(host string, count uint64) {
			n.Observer.HandleRecord("web-1", flow.Record{Time: now, Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow,
				Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr(host), Protocol: identity.TCP, Port: 443, Count: count})
			for range 2 {
				now = now.Add(30 * time.Second)
				n.Alerts.Work()
			}
		}
		call(learned, 10_000)
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: anyHost}}, Mode: tt.mode}); err != nil {
			t.Fatal(err)
		}
		for range tt.calls {
			call(tt.host, 1)
		}
		var got []alert.Kind
		for _, a := range n.Alerts.List.List() {
			got = append(got, a.Kind)
		}
		if slices.Sort(got); !slices.Equal(got, tt.want) {
			t.Errorf("%s: alerts %v, want %v", tt.name, got, tt.want)
		}
	}
}
