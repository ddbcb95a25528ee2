//go:build !race

package query_test

import (
	"testing"
)

// TestDenialOfAddressListsNoServices guards lists, which try a denial for each of their alerts.
func TestDenialOfAddressListsNoServices(t *testing.T) {
	allocations := func(server string) float64 {
		n := withAlerts(t, alertedServers[server], 20, 2000, 0)
		return testing.AllocsPerRun(1, func() { n.Query.CheckDenials(n.Alerts.List.List()) })
	}
	if got, limit := allocations("address"), 2*allocations("service"); got > limit {
		t.Errorf("got %.0f allocations, want at most %.0f", got, limit)
	}
}
