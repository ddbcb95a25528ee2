package detectors_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestNodeCall(t *testing.T) {
	const rules = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {}, ingress: [{from: [{network: node}], ports: [{port: 9100}]}]}}`
	node := netip.MustParseAddr("10.88.0.1")
	for _, tt := range []struct {
		name, mode string
		port       uint16
		want       int
	}{
		{"learned", "enforce", 80, 0},
		{"a probe", "enforce", 8081, 0},
		{"allowed by a rule", "enforce", 9100, 0},
		{"not enforced", "alert", 5432, 0},
		{"another port", "enforce", 5432, 1},
	} {
		now := time.Now()
		n := nodetest.New(t, t.TempDir(), &now)
		n.Alerts.List.Now = func() time.Time { return now }
		n.Index.SetNode([]netip.Addr{node})
		web := *n.Index.View().Find("shop", "web-1")
		web.ProbePorts = []uint16{8081}
		n.Index.Upsert(web)
		call := func(port uint16) {
			n.Observer.HandleRecord("web-1", flow.Record{Time: now, Event: flow.NewConnection, Direction: policy.Ingress,
				Verdict: policy.Allow, Client: node, Server: web.Addrs[0], Protocol: identity.TCP, Port: port, Count: 1})
			for range 2 { // an alert is listed once it has settled
				now = now.Add(30 * time.Second)
				n.Alerts.Work()
			}
		}

		call(80)
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: rules}}, Mode: tt.mode}); err != nil {
			t.Fatal(err)
		}
		call(tt.port)
		call(tt.port)
		if got := n.Alerts.List.List(); len(got) != tt.want {
			t.Errorf("%s: got alerts %+v, want %d", tt.name, got, tt.want)
		}
	}
}
