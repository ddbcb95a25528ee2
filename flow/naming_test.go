package flow

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestNaming verifies that an address becomes the workload that had it, never a later owner, and that the result is final.
func TestNaming(t *testing.T) {
	h := newShopTraffic()
	h.owned(20, "", "web", "app=web")
	h.tcp(20, podAddr(10), 80)
	h.tcp(20, podAddr(11), 81)
	h.tcp(20, h.front("api", "app=api"), 80)
	edges := h.edges(t)
	h.owned(10, "", "db", "app=db")
	h.owned(12, "", "api", "app=api")
	h.ix.Upsert(identity.Workload{ID: "vault", Namespace: "shop", Name: "vault", Addrs: []netip.Addr{netip.MustParseAddr(podAddr(11))},
		Source: identity.SourceCNI, Since: h.now.Add(time.Hour)})
	for _, n := range []Naming{{View: h.ix.View()}, {View: h.ix.View(), History: h.ix}} {
		var servers []string
		for _, e := range n.All(edges) {
			servers = append(servers, e.Server.String())
			if again := n.Of(&e); again != nil {
				t.Errorf("%s is renamed again to %s", e.Key, again[0].Key)
			}
		}
		slices.Sort(servers)
		if want := []string{podAddr(11), "shop/api", "shop/db"}; !slices.Equal(servers, want) {
			t.Errorf("with history %t: servers %q, want %q", n.History != nil, servers, want)
		}
	}
}
