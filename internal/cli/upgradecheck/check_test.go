package upgradecheck

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rulesOfWeb is an excerpt of the output of v0.4.0.
const rulesOfWeb = `table inet bulkhead {
	set ingress_peers4 {
		type ipv4_addr
		elements = { 10.88.0.1, # node
			     192.0.2.1 } # node
	}
}

# in the node's namespace
table netdev bulkhead-veth1 {
	set resolvers4 {
		type ipv4_addr
		elements = { 198.51.100.1, # dns
			     198.51.100.2 } # dns
	}

	set sources4 {
		type ipv4_addr
		elements = { 10.88.0.2 } # shop/web-1
	}
}
`

const isolated = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {}, policyTypes: [Ingress, Egress],
    ingress: [{ports: [{port: 80}]}, {from: [{network: world}], ports: [{port: 443}]}], egress: [{to: [{dnsName: db.example.com}]}]}}`

func TestCheck(t *testing.T) {
	rules := parseOldRules(rulesOfWeb)
	if got := fmt.Sprint(rules); got != fmt.Sprint(oldRules{addrs("198.51.100.1", "198.51.100.2"), true, addrs("10.88.0.1", "192.0.2.1")}) {
		t.Fatalf("rules: %s", got)
	}
	policies, err := policy.Parse("web.yaml", []byte(isolated))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(policies...)
	if err != nil {
		t.Fatal(err)
	}
	index := identity.NewIndex("")
	for i, name := range []string{"web", "dns"} {
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name + "-1", Node: "n1", Source: identity.SourceInventory,
			Service: identity.Service{Namespace: "shop", Name: name}, Addrs: addrs(fmt.Sprintf("10.88.0.%d", 2+i))})
	}
	before, after := viewsOf(index, map[string]identity.NodeInfo{
		"n1": {PodRanges: []netip.Prefix{netip.MustParsePrefix("10.88.0.0/24")}},
		"n2": {PodRanges: []netip.Prefix{netip.MustParsePrefix("10.88.2.0/24")}},
	})
	flow := func(direction, client, server string, port uint16) []api.Flow {
		return []api.Flow{{Node: "n1", Workload: "shop/web-1", Direction: direction, ClientIP: client, ServerIP: server, Protocol: "TCP",
			Port: port, Verdict: "allow"}}
	}
	edge := func(client, server string, port uint16) []api.Edge {
		return []api.Edge{{Client: client, Server: server, Protocol: "TCP", Port: port, Count: 1}}
	}
	byName := flow("egress", "10.88.0.2", "10.88.2.9", 5432)
	byName[0].Name = "db.example.com"
	for _, test := range []struct {
		name  string
		edges []api.Edge
		flows []api.Flow
		want  []finding
	}{
		{"own resolver", nil, flow("egress", "10.88.0.2", "198.51.100.2", 53), nil},
		{"resolver of a neighbour", edge("shop/web", "dns", 53), flow("egress", "10.88.0.2", "198.51.100.9", 53),
			[]finding{{"shop/web", "198.51.100.9", "TCP", 53, "n1", causeResolver, true}}},
		{"edge without an address", edge("shop/web", "dns", 53), nil, []finding{{"shop/web", "198.51.100.9", "TCP", 53, "n1", causeResolver, false}}},
		{"edge to a container", edge("shop/web", "shop/dns", 53), nil, []finding{{"shop/web", "10.88.0.3", "TCP", 53, "n1", causeResolver, true}}},
		{"denied already", nil, flow("egress", "10.88.0.2", "198.51.100.9", 443), nil},
		{"the node", nil, flow("ingress", "10.88.0.1", "10.88.0.2", 22), nil},
		{"the router", nil, flow("ingress", "192.0.2.1", "10.88.0.2", 22), []finding{{"192.0.2.1", "shop/web", "TCP", 22, "n1", causeGateway, true}}},
		{"the router on an open port", edge("node", "shop/web", 80), flow("ingress", "192.0.2.1", "10.88.0.2", 80), nil},
		{"the node or the router", edge("node", "shop/web", 22), nil, []finding{{"192.0.2.1", "shop/web", "TCP", 22, "n1", causeGateway, false}}},
		{"an unused range", edge("10.88.2.9", "shop/web", 443), nil, []finding{{"10.88.2.9", "shop/web", "TCP", 443, "n1", causePodRange, false}}},
		{"a name in an unused range", nil, byName, []finding{{"shop/web", "10.88.2.9", "TCP", 5432, "n1", causePodRange, false}}},
		{"a used range", edge("10.88.0.9", "shop/web", 443), nil, nil},
		{"the world", edge("203.0.113.9", "shop/web", 443), nil, nil},
	} {
		n := node{name: "n1", rules: map[*identity.Workload]oldRules{before.Workload("web"): rules}, addrs: rules.nodeAddrs,
			gateways: addrs("192.0.2.1"), resolvers: addrs("10.88.0.3", "198.51.100.1", "198.51.100.2", "198.51.100.9")}
		got := n.check(records{set: set, before: before, after: after, edges: test.edges, flows: test.flows})
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}

func addrs(list ...string) (out []netip.Addr) {
	for _, text := range list {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}
