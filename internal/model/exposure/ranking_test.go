package exposure

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
)

func TestExcessOrder(t *testing.T) {
	egress := func(width int, ports portset.Set) permission {
		return permission{Permission: api.Permission{Direction: "egress"}, width: width, ports: ports}
	}
	https := portset.Range(identity.TCP, 443, 443)
	ascending := []permission{
		egress(0, portset.All),
		egress(namespaceWide, portset.All),
		egress(worldWide, effect.DNSPorts),
		egress(worldWide, https),
		egress(worldWide, https.Or(portset.Range(identity.TCP, 5432, 5432))),
		egress(worldWide, portset.All),
	}
	for i, p := range ascending[1:] {
		if got := compareExcess(ascending[i], p); got >= 0 {
			t.Errorf("comparing permissions %d and %d: got %d, want less than 0", i, i+1, got)
		}
	}
}

func TestSummary(t *testing.T) {
	for _, c := range []struct {
		pairs     api.ServicePairs
		hasExcess bool
		want      string
	}{
		{api.ServicePairs{}, false, "there is no pair of services to count"},
		{api.ServicePairs{All: 2}, false, "0 pairs of services can connect (2 without any policy)"},
		{api.ServicePairs{All: 6, Connect: 2}, false, "2 pairs of services can connect (6 without any policy), and all of them did"},
		{api.ServicePairs{All: 6, Connect: 4, Never: 2}, true, "4 pairs of services can connect (6 without any policy); 2 of them never did"},
		{api.ServicePairs{All: 6, Connect: 4, Never: 2}, false,
			"4 pairs of services can connect (6 without any policy); 2 of them never did, but need no change: you chose their rules, or such calls are expected"},
	} {
		if got := Summary(c.pairs, c.hasExcess); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.pairs, got, c.want)
		}
	}
}
