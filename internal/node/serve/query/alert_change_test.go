package query

import (
	"net/netip"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestOnePeerOnce: two alerts about the same connection, as one of a new edge and one of its denial, need one rule.
func TestOnePeerOnce(t *testing.T) {
	var c alertChange
	for range 2 {
		c.add(alertRules{to: policy.Policy{Name: "cart"}, dir: policy.Ingress}, policy.Rule{
			Peers: []policy.Peer{{PodSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}}},
			Ports: []policy.Port{policy.PortNumber(identity.TCP, 8080)},
		})
	}
	if len(c.parts) != 1 || len(c.parts[0].rules) != 1 || len(c.parts[0].rules[0].Peers) != 1 {
		t.Errorf("rules: %+v, want one with one peer", c.parts)
	}
}

// TestAllowNode: "node" in a policy is the workload's own: this one is an address for workloads of others.
func TestAllowNode(t *testing.T) {
	ix := identity.NewIndex("n1")
	here := netip.MustParseAddr("192.0.2.1")
	ix.SetNode([]netip.Addr{here})
	ix.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-1", Node: "n2", Labels: identity.Labels{"app": "db"},
		Service: identity.Service{Namespace: "shop", Name: "db"}, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.2")}, Source: identity.SourceGossip})
	list, err := policy.Parse("p.yaml", []byte("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: p, namespace: shop}\nspec:\n  podSelector: {matchLabels: {app: db}}\n  policyTypes: [Ingress]\n"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		client alert.Party
		want   string
	}{
		{alert.Party{Service: "world", Addr: here}, "cidr: 192.0.2.1/32"},
		{alert.Party{Service: "node", Addr: netip.MustParseAddr("192.0.2.2")}, "network: node"},
	} {
		c := alertChange{index: ix, view: ix.View(), set: set, state: &desired.Snapshot{View: ix.View(), Policies: &desired.Policies{Set: set}}, id: "abc"}
		c.edge(&alert.Alert{Client: tt.client}, alert.Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432, Verdict: policy.Deny}, true)
		if out, err := c.finish(); err != nil || len(out.Rules) != 1 || !strings.Contains(out.Rules[0].YAML, tt.want) {
			t.Errorf("%s: %+v %v, want %s", tt.client.Service, out, err, tt.want)
		}
	}
}

// TestAllowOpensNoMore: a rule goes to a policy of the service alone, whose text takes one; else into a policy of its own.
func TestAllowOpensNoMore(t *testing.T) {
	ix := identity.NewIndex("")
	for _, app := range []string{"db", "cache", "web"} {
		ix.Upsert(identity.Workload{ID: app, Namespace: "shop", Name: app + "-1", Labels: identity.Labels{"app": app, "tier": map[bool]string{true: "front", false: "back"}[app == "web"]},
			Service: identity.Service{Namespace: "shop", Name: app}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(len(app))})}, Source: identity.SourceInventory})
	}
	view := ix.View()
	for _, tt := range []struct{ selector, spec, want string }{
		{"app: db", "\n  podSelector: {matchLabels: {app: db}}\n  policyTypes: [Ingress]", "p"},
		{"every pod", "\n  podSelector: {}\n  policyTypes: [Ingress]", "db-abc"},
		{"two services", "\n  podSelector: {matchLabels: {tier: back}}\n  policyTypes: [Ingress]", "db-abc"},
		{"in braces", " {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]}", "db-abc"},
	} {
		list, err := policy.Parse("p.yaml", []byte("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: p, namespace: shop}\nspec:"+tt.spec+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		set, err := policy.NewSet(list...)
		if err != nil {
			t.Fatal(err)
		}
		c := alertChange{index: ix, view: view, set: set, state: &desired.Snapshot{View: view, Policies: &desired.Policies{Set: set}}, id: "abc"}
		c.edge(&alert.Alert{Client: alert.Party{Service: "shop/web"}}, alert.Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432, Verdict: policy.Deny}, true)
		if len(c.parts) != 1 || c.parts[0].to.Name != tt.want {
			t.Errorf("%s: rules for %+v, want them in %s", tt.selector, c.parts, tt.want)
		}
	}
}

// A rule for a failed Job without labels covers its next run. It gets a native policy, because the server's NetworkPolicy
// cannot select the Job.
func TestAllowFailedJob(t *testing.T) {
	ix := identity.NewIndex("")
	ix.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-1", Labels: identity.Labels{"app": "db"},
		Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.2")}, Source: identity.SourceInventory})
	ix.Upsert(identity.Workload{ID: "job", Namespace: "shop", Name: "backup-29800980-x7k2p", Source: identity.SourceInventory,
		Labels: identity.Labels{"job-name": "backup-29800980", "controller-uid": "0b5c7a52-91de-4c3f-8e6a-000000000001"}})
	list, err := policy.Parse("p.yaml", []byte("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n"+
		"metadata: {name: db, namespace: shop}\nspec:\n  podSelector: {matchLabels: {app: db}}\n  policyTypes: [Ingress]\n"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	view := ix.View()
	c := alertChange{index: ix, view: view, set: set, state: &desired.Snapshot{View: view, Policies: &desired.Policies{Set: set}}, id: "abc"}
	denied := alert.Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432, Verdict: policy.Deny}
	c.edge(&alert.Alert{Client: alert.Party{Service: "shop/backup"}}, denied, true)
	if len(c.parts) != 1 || c.parts[0].to.Kind != policy.KindPolicy {
		t.Fatalf("rules for %+v, want them in a new Policy", c.parts)
	}
	if got := c.parts[0].rules[0].Peers[0].PodSelector.MatchLabels; len(got) != 1 || got[identity.ServiceLabel] != "backup" {
		t.Errorf("the peer selects %v", got)
	}
}
