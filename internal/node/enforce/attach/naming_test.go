package attach

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// Under an earlier release, a container named shop-api joined shop/api and replaced the stored labels of that service.
func TestJoinedServiceReturnsToItsProject(t *testing.T) {
	plain := identity.Labels{nameLabel: "shop-api"}
	joined := time.Now().Add(-time.Hour)
	u := upgrade(t, nil)
	u.index.Remember([]identity.Remembered{{Namespace: "default", Name: "shop-api", Labels: plain, LabelsSince: joined, Unmerged: true}})
	restore := func(name string, labels identity.Labels, since time.Time) {
		u.index.Upsert(identity.Workload{ID: name, Namespace: "default", Name: name, Labels: labels, Since: since, Local: true, Source: identity.SourceCNI})
		u.index.View()
	}
	restore("shop-api-1", composeLabels, joined.Add(-time.Hour))
	restore("shop-api", plain, joined)

	u.index.Withdraw("shop-api-1", identity.SourceCNI)
	u.starts(foundWith("shop-api-1", "py", nil, composeLabels), "shop-api")
	u.starts(foundWith("shop-api-2", "py", nil, nil), "standalone-shop-api")
}

func TestStoppedProjectKeepsItsJoinedService(t *testing.T) {
	u := upgrade(t, map[string]identity.Labels{"shop-api": {nameLabel: "shop-api"}})
	u.starts(foundWith("shop-api-1", "py", nil, composeLabels), "shop-api")
	u.starts(foundWith("shop-api", "py", nil, nil), "standalone-shop-api")
}

// A container must not lose its mode because a namesake has started while it was stopped.
func TestFirstToRunKeepsTheName(t *testing.T) {
	plain, ofProject := foundWith("shop-api", "py", nil, nil), foundWith("shop-api-1", "py", nil, composeLabels)
	for _, c := range []struct {
		first, second runtimes.Found
		other         string
	}{
		{plain, ofProject, "shop.api"},
		{ofProject, plain, "standalone-shop-api"},
	} {
		u := upgrade(t, nil)
		for range 2 {
			u.starts(c.first, "shop-api")
			u.index.Withdraw(c.first.Name, identity.SourceCNI)
			u.starts(c.second, c.other)
			u.index.Withdraw(c.second.Name, identity.SourceCNI)
			u.restart()
		}
	}
}
