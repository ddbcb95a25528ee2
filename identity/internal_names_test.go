package identity

import (
	"net/netip"
	"slices"
	"testing"
)

func TestInternalNames(t *testing.T) {
	ix := NewIndex("a")
	ix.SetPodBlocks([]netip.Prefix{
		netip.MustParsePrefix("10.244.0.0/16"), netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("2001:db8::/31"),
	})
	ix.SetServices([]KubeService{{Namespace: "shop", Name: "db", Addrs: []netip.Addr{netip.MustParseAddr("203.0.113.9")}}})
	want := []string{
		"*.18.198.in-addr.arpa", "*.19.198.in-addr.arpa", "*.113.0.203.in-addr.arpa",
		"*.8.b.d.0.1.0.0.2.ip6.arpa", "*.9.b.d.0.1.0.0.2.ip6.arpa", "*.corp.example",
	}
	w := &Workload{ClusterDomain: ClusterDomainOf([]string{"shop.svc.corp.example", "svc.corp.example", "corp.example"})}
	if got := ix.View().InternalNames(w); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A Pod object says nothing about lookups, so the report of the pod's node must complete it.
func TestPodObjectGetsLookupFacts(t *testing.T) {
	ix := NewIndex("a")
	ix.Upsert(Workload{ID: "pod", Namespace: "shop", Name: "db", Node: "b", Source: SourceKube})
	report := Workload{ID: "b/1", Namespace: "shop", Name: "db", Node: "b", Source: SourceGossip, ClusterDomain: "corp.example"}
	for _, reason := range []string{"it has a user namespace", ""} {
		report.OpenLookups = reason
		ix.Upsert(report)
		for _, w := range ix.View().In("shop") {
			if w.OpenLookups != reason || w.ClusterDomain != report.ClusterDomain {
				t.Errorf("%s: got %q and %q, want %q and %q", w.ID, w.OpenLookups, w.ClusterDomain, reason, report.ClusterDomain)
			}
		}
	}
}
