package flow

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (h *shopTraffic) edges(t *testing.T) []Edge { return replay(t, h.log, Limits{}).Edges() }

func wantText(t *testing.T, text string, want map[string]bool) {
	t.Helper()
	for part, present := range want {
		if strings.Contains(text, part) != present {
			t.Errorf("want %q: %t, in:\n%s", part, present, text)
		}
	}
}

// An edge that only mode alert lets pass is listed in the summary, and gets a rule only once it is
// accepted.
func TestAlertedEdges(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "", "web", "app=web")
	h.owned(11, "", "db", "app=db")
	h.tcp(10, podAddr(11), 5432)
	for _, port := range []uint16{5000, 22} {
		h.tcp(10, podAddr(11), port)
		r := &h.log[len(h.log)-1].record
		r.Verdict, r.Unanswered = policy.Alert, port == 22
	}
	edges := h.edges(t)
	wantText(t, generate(t, edges, h.view, Options{Service: "shop/web"}), map[string]bool{
		"not allowed: shop/web → shop/db TCP/5000.": true, "port: 5000": false, "TCP/22": false})
	edges[1].Decision = Decision{Accepted: true, At: morning}
	wantText(t, generate(t, edges, h.view, Options{ObservedOnly: true}), map[string]bool{"not allowed": false, "port: 5000": true, "port: 22": false})
}

func TestOperatorReachesNextInstance(t *testing.T) {
	for _, tt := range []struct {
		name, client, labels string
		callsAPI, want       bool
	}{
		{"named as the manager", "pg-operator", "app.kubernetes.io/managed-by=pg-operator", true, true},
		{"named by the cluster label", "pgkit-controller", "db.pgkit.io/cluster=%s", true, true},
		{"another client of the API server", "scraper", "app.kubernetes.io/managed-by=pg-operator db.pgkit.io/cluster=%s", true, false},
		{"no client of the API server", "pg-operator", "app.kubernetes.io/managed-by=pg-operator", false, false},
	} {
		h := newShopTraffic()
		instance := func(host int, name string) {
			h.owned(host, "Cluster", name, "app="+name+" "+strings.ReplaceAll(tt.labels, "%s", name), 8000)
		}
		h.owned(10, "", tt.client, "app="+tt.client)
		instance(11, "orders")
		h.tcp(10, podAddr(11), 8000)
		edges := h.edges(t)
		if tt.callsAPI {
			edges = append(edges, Edge{Key: Key{edges[0].Client, apiServer, identity.TCP, 6443}, AtClient: Tally{Allowed: 1}})
		}
		set := parse(t, generate(t, edges, h.view, Options{}))
		instance(12, "billing")
		h.owned(13, "", "other", "app=other")
		allows := func(client, server int, port uint16) bool {
			peer := func(host int) identity.Peer { return h.view.Peer(netip.MustParseAddr(podAddr(host))) }
			return set.Evaluate(h.view, policy.Connection{Client: peer(client), Server: peer(server), Protocol: identity.TCP, Port: port}).Verdict == policy.Allow
		}
		if allows(10, 12, 8000) != tt.want || allows(10, 12, 5432) || allows(10, 13, 8000) || allows(12, 11, 8000) {
			t.Errorf("%s: want only the operator to reach the next instance (%t):\n%s", tt.name, tt.want, generate(t, edges, h.view, Options{}))
		}
	}
}

// An edge keeps its CNAME targets, a cluster name that resolves to an outside host, and a second
// name of its address.
func TestEdgeKeepsItsNames(t *testing.T) {
	h, names, g := newShopTraffic(), NewNames(NameLimits{}), NewGraph(Limits{})
	h.owned(10, "", "web", "app=web")
	server := netip.MustParseAddr("198.51.100.7")
	call := func(event Event, chain ...string) {
		names.Learn(Answer{Names: chain, Addrs: []AnswerAddr{{Addr: server, Owner: len(chain) - 1, TTL: time.Hour}}}, nil, morning)
		h.now = h.now.Add(time.Second)
		r := Record{Time: h.now, Event: event, Direction: policy.Egress, Client: netip.MustParseAddr(podAddr(10)), Server: server,
			Protocol: identity.TCP, Port: 443, Verdict: policy.Allow, Count: 1}
		g.ObserveLookups(r, h.view.Peer(r.Client), h.view.Peer(server), nil, names.Lookups(server), nil)
	}
	call(NewConnection, "db.shop.svc.cluster.local", "orders.example.com", "a.example.net")
	call(Usage, "files.example.com")
	edges := g.Edges()
	if len(edges) != 2 || !slices.Equal(edges[1].NameList(), []string{"orders.example.com", "a.example.net", "db.shop.svc.cluster.local"}) {
		t.Fatalf("edges %+v", edges)
	}
	wantText(t, generate(t, edges, h.view, Options{}), map[string]bool{
		"dnsName: orders.example.com": true, "dnsName: files.example.com": true, "a.example.net": false, "Fragile": false,
		"may have added it: shop/web → files.example.com TCP/443.": true})
}

// TestTransfersAreOneDecision verifies that data ports are held as one pool, and that the same ports without a control
// connection are a scan.
func TestTransfersAreOneDecision(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "", "client", "app=client")
	h.owned(11, "", "scanner", "app=scanner")
	h.owned(12, "", "files", "app=files")
	h.tcp(10, podAddr(12), 21)
	for i := range uint16(20) {
		h.tcp(10, podAddr(12), 30000+i*5)
		h.tcp(11, podAddr(12), 30000+i*5)
	}
	edges := h.edges(t)
	held, reasons := Reviews(edges), map[string]int{}
	for _, reason := range held {
		reasons[reason]++
	}
	if pool := held[edges[1].Key]; len(reasons) != 2 || reasons[pool] != 20 || !strings.HasSuffix(pool, "TCP/29950-30150") || held[edges[0].Key] != "" {
		t.Fatalf("reasons %v", reasons)
	}
	edges[1].Decision = Decision{Accepted: true, At: morning}
	if held = Reviews(edges); held[edges[2].Key] != "" || !strings.HasPrefix(held[edges[len(edges)-1].Key], "scan-like") {
		t.Errorf("after accepting the pool: %v", held)
	}
}

func TestClientAddressesAreFragile(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "", "web", "app=web")
	h.call("10.20.1.17", podAddr(10), identity.TCP, 8080)
	wantText(t, generate(t, h.edges(t), h.view, Options{}), map[string]bool{
		"# Fragile: this rule breaks if a client": true, "by address: 10.20.1.17 → shop/web.": true})
}

// TestPortSettlesAfterRestart verifies that a server that keeps its name and its port through a restart has a fixed port.
func TestPortSettlesAfterRestart(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "StatefulSet", "db", "app=db")
	h.owned(20, "", "web", "app=web")
	for _, unsettled := range []bool{true, false} {
		h.tcp(20, podAddr(10), 50051)
		wantText(t, generate(t, h.edges(t), h.view, Options{}), map[string]bool{
			"port: 50051": true, "endPort": false, "next start: shop/web → shop/db TCP/50051.": unsettled})
		db := *h.view.Find("shop", "db-10")
		db.Since, h.now = h.now.Add(time.Minute), h.now.Add(time.Hour)
		h.ix.Upsert(db)
		h.view = h.ix.View()
	}
}
