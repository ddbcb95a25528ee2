package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
)

func TestDualStackNodesChangeAsOne(t *testing.T) {
	ix := identity.NewIndex("n1")
	for _, n := range []string{"1", "2"} {
		addrs := []netip.Addr{netip.MustParseAddr("192.0.2." + n), netip.MustParseAddr("2001:db8:1::" + n)}
		ix.SetNodeInfo("n"+n, &identity.NodeInfo{Addrs: addrs})
	}
	w := modeltest.Workload("shop/a")
	w.Addrs = append(w.Addrs, netip.MustParseAddr("fd00::2"))
	ix.Upsert(w)
	closed := modeltest.Set(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: shop}\n"+
		"spec: {podSelector: {matchLabels: {app: a}}}\n")

	var got []string
	for _, c := range Between(ix.View(), closed, modeltest.Set(t), nil, time.Now()).Changes {
		got = append(got, c.Peer+": "+c.Gains)
	}
	if want := []string{"every pod: everything", "other nodes: everything", "world: everything"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVariantsAreNamedOnlyIfTheyDiffer(t *testing.T) {
	ix := identity.NewIndex("n0")
	for i, zone := range []string{"east", "east", "west"} {
		addrs := []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})}
		ix.SetNodeInfo(fmt.Sprint("n", i+1), &identity.NodeInfo{Addrs: addrs, Labels: identity.Labels{"zone": zone, "id": fmt.Sprint(i)}})
	}
	stable, canary := modeltest.Workload("shop/a"), modeltest.Workload("shop/a")
	canary.ID, canary.Name, canary.Addrs = "canary", "canary", []netip.Addr{netip.MustParseAddr("10.9.9.9")}
	canary.Labels = identity.Labels{"app": "a", "track": "canary"}
	ix.Upsert(stable)
	ix.Upsert(canary)

	const header = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\n" +
		"spec: {podSelector: {matchLabels: {%s}}, policyTypes: [Ingress], ingress: [%s]}\n---\n"
	const byID = "{from: [{remoteNodes: {matchLabels: {id: '0'}}}], ports: [{port: 22}]}" // it tells the nodes of one zone apart
	closed := fmt.Sprintf(header, "a", "app: a", byID)
	for _, c := range []struct{ selector, peer, want string }{
		{"app: a", "ipBlock: {cidr: 203.0.113.0/24}", "shop/a from 203.0.113.0/24"},
		{"app: a, track: canary", "ipBlock: {cidr: 203.0.113.0/24}", "shop/a (such as canary) from 203.0.113.0/24"},
		{"app: a", "remoteNodes: {matchLabels: {zone: east}}", "shop/a from other nodes (such as n1 and n2)"},
	} {
		opened := closed + fmt.Sprintf(header, "b", c.selector, "{from: [{"+c.peer+"}], ports: [{port: 80}]}")
		var rows []string
		for _, x := range Between(ix.View(), modeltest.Set(t, closed), modeltest.Set(t, opened), nil, time.Now()).Changes {
			rows = append(rows, x.Service+" from "+x.Peer)
		}
		if got := strings.Join(rows, "; "); got != c.want {
			t.Errorf("%s admits %s: got %q, want %q", c.selector, c.peer, got, c.want)
		}
	}
}

func TestGainOfANameExceptsDeniedBlocks(t *testing.T) {
	ix := identity.NewIndex("n1")
	ix.Upsert(modeltest.Workload("shop/a"))
	const (
		header = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: shop}\n" +
			"spec: {podSelector: {matchLabels: {app: a}}, policyTypes: [Egress], egress: [%s]}\n"
		name = "{to: [{dnsName: api.example}], ports: [{port: 443}]}"
	)
	deny := func(block, port string) string {
		return "{action: Deny, to: [{ipBlock: {" + block + "}}], ports: [{port: " + port + "}]}, "
	}
	for _, c := range []struct{ name, rules, want string }{
		{"no Deny rule", "{to: [{ipBlock: {cidr: 198.51.100.0/24}}], ports: [{port: 80}]}, ", ""},
		{"a denied block", deny("cidr: 198.51.100.0/24", "443"), "198.51.100.0/24"},
		{"nested blocks", deny("cidr: 198.51.100.0/24", "443") + deny("cidr: 198.51.100.0/25", "443"), "198.51.100.0/24"},
		{"another port", deny("cidr: 198.51.100.0/24", "80"), ""},
		{"a block with a hole", deny("cidr: 198.51.100.0/24, except: [198.51.100.0/25]", "443"), ""},
	} {
		before, after := modeltest.Set(t, fmt.Sprintf(header, c.rules)), modeltest.Set(t, fmt.Sprintf(header, c.rules+name))
		changes := Between(ix.View(), before, after, nil, time.Now()).Changes
		if len(changes) != 1 || changes[0].Peer != "api.example" || strings.Join(changes[0].Except, " ") != c.want {
			t.Errorf("%s: got %+v, want a gain of api.example except %q", c.name, changes, c.want)
		}
	}
}
