package query_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestLookupsIncludeJobBetweenRuns(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Observer.HandleRecord("web-1", flow.Record{
		Time: now, Event: flow.NewConnection, Workload: "web-1", Direction: policy.Egress, Verdict: policy.Allow, Count: 1,
		Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443,
	})
	n.Index.Withdraw("web-1", identity.SourceCNI)

	got, err := n.Query.Lookups(t.Context())
	i := slices.IndexFunc(got.Services, func(s api.ServiceLookups) bool { return s.Service == "shop/web" })
	if err != nil || i < 0 || got.Services[i].Problem != "" {
		t.Errorf("got %+v, %v; want shop/web without a problem", got.Services, err)
	}
}
