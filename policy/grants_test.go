package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	clusterGrant = `apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: grant, annotations: {%s}}
spec: {tier: Admin, priority: 1, subject: {pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: gateway}}}}}
`
	namespacedGrant = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: grant, namespace: shop, annotations: {%s}}
spec: {podSelector: {}}
`
)

func TestGrantErrors(t *testing.T) {
	for _, tt := range []struct{ document, annotation, want string }{
		{namespacedGrant, "source-addresses: world", "a namespaced policy cannot grant addresses"},
		{namespacedGrant, "shared-addresses: 192.0.2.1", "a namespaced policy cannot grant addresses"},
		{clusterGrant, "source-addresses: ''", "want a unicast address, a CIDR block or world"},
		{clusterGrant, "source-addresses: 192.0.2.1/24", "write 192.0.2.1 or 192.0.2.0/24"},
		{clusterGrant, "shared-addresses: 192.0.2.0/24", "want a single unicast address"},
		{clusterGrant, "shared-addresses: 224.0.0.1", "want a single unicast address"},
		{clusterGrant, "source-addresses: '" + strings.Repeat("world,", maxGranted) + "world'", "257 items, limit 256"},
	} {
		text := fmt.Appendf(nil, tt.document, "bulkhead.dev/"+tt.annotation)
		if _, err := Parse("grant.yaml", text); err == nil || !strings.Contains(err.Error(), tt.want) || !strings.HasPrefix(err.Error(), "grant.yaml:3:") {
			t.Errorf("%.50s: got %v, want %q at line 3", tt.annotation, err, tt.want)
		}
		// An API server accepts any annotation. The policy's rules still apply.
		if p, wrong, ok := ParseClosed("grant.yaml", text); !ok || wrong == nil || len(p.Annotations) > 0 {
			t.Errorf("%.50s: ParseClosed returned annotations %v, %v, %v; want the policy without its grant", tt.annotation, p.Annotations, wrong, ok)
		}
	}
}

func TestGrant(t *testing.T) {
	addr := netip.MustParseAddr
	index := identity.NewIndex("a")
	index.SetNodes(map[string]identity.NodeInfo{"b": {Addrs: []netip.Addr{addr("192.0.2.2")}}})
	index.Upsert(identity.Workload{ID: "gateway", Namespace: "shop", Name: "gateway", Labels: identity.Labels{"app": "gateway"}, Addrs: []netip.Addr{addr("10.1.0.2")}})
	index.Upsert(identity.Workload{ID: "web", Namespace: "shop", Name: "web", Addrs: []netip.Addr{addr("10.1.0.3")}})
	index.Upsert(identity.Workload{ID: "macvlan", Namespace: "shop", Name: "macvlan", Addrs: []netip.Addr{addr("198.51.100.8")}})
	view := index.View()
	for _, tt := range []struct {
		annotation, workload, source string
		want                         bool
	}{
		{"world", "gateway", "198.51.100.7", true},
		{"world", "gateway", "2001:db8::7", true},
		{"world", "gateway", "10.1.0.3", false},
		{"world", "gateway", "10.1.0.99", false},
		{"world", "gateway", "198.51.100.8", false},
		{"world", "gateway", "192.0.2.2", false},
		{"world", "web", "198.51.100.7", false},
		{"world, bulkhead.dev/mode: shadow", "gateway", "198.51.100.7", false},
		{"'192.0.2.9, 10.1.0.0/24'", "gateway", "10.1.0.3", true},
		{"192.0.2.9", "gateway", "192.0.2.8", false},
	} {
		list, err := Parse("grant.yaml", fmt.Appendf(nil, clusterGrant, SourceAddressesAnnotation+": "+tt.annotation))
		if err != nil {
			t.Fatal(err)
		}
		set, err := NewSet(list...)
		if err != nil {
			t.Fatal(err)
		}
		sources := set.Grant(view, view.Workload(tt.workload)).Sources
		if got := slices.ContainsFunc(sources, func(p netip.Prefix) bool { return p.Contains(addr(tt.source)) }); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestGlobalPolicyGrants(t *testing.T) {
	set, err := NewSet(Policy{Kind: KindGlobalPolicy, Name: "grant", Annotations: map[string]string{SourceAddressesAnnotation: NetworkWorld}})
	if err != nil || !set.HasGrants() {
		t.Errorf("a GlobalPolicy grants nothing: %v", err)
	}
}

// TestWorldGrantFollowsWorkloads verifies that a new workload's address is withdrawn from a gateway, and that the addresses
// next to it do not become the gateway's own.
func TestWorldGrantFollowsWorkloads(t *testing.T) {
	addr := netip.MustParseAddr
	set, err := NewSet(Policy{Kind: KindGlobalPolicy, Name: "grant", Annotations: map[string]string{SourceAddressesAnnotation: "world, 192.0.2.9"}})
	if err != nil {
		t.Fatal(err)
	}
	index := identity.NewIndex("a")
	index.SetPodBlocks([]netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")})
	index.Upsert(identity.Workload{ID: "gateway", Namespace: "shop", Name: "gateway", Addrs: []netip.Addr{addr("10.1.0.2")}})
	for _, tt := range []struct {
		addr     string
		affected bool
	}{{"198.51.100.7", true}, {"198.51.100.9", true}, {"10.1.7.7", false}} {
		before := index.View()
		index.Upsert(identity.Workload{ID: tt.addr, Namespace: "other", Name: tt.addr, Addrs: []netip.Addr{addr(tt.addr)}})
		view := index.View()
		if got := set.Affected(view, view.Since(before.Generation)).Includes(view.Workload("gateway")); got != tt.affected {
			t.Errorf("a workload at %s affects the gateway: %v", tt.addr, got)
		}
	}
	if got := set.GrantedAddrs(index.View().Workload("gateway")); !slices.Equal(got, []netip.Addr{addr("192.0.2.9")}) {
		t.Errorf("single addresses: %v", got)
	}
}
