package query_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// otherNodes stands for the edges that a cluster publishes.
type otherNodes struct {
	observe.EdgeExchange
	edges []flow.Edge
}

func (o otherNodes) RemoteEdges() []flow.Edge { return o.edges }

// withAlerts returns a node that has alerts about calls to a server, in a cluster with unrelated pods and edges.
func withAlerts(t testing.TB, server alert.Party, alerts, pods, edges int) *node.Node {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	service := func(i int) identity.Service {
		return identity.Service{Namespace: fmt.Sprint("team", i%2000/20), Name: fmt.Sprint("app", i%20)}
	}
	for i := range pods {
		s, id := service(i), fmt.Sprint("pod", i)
		n.Index.Upsert(identity.Workload{ID: id, Namespace: s.Namespace, Name: id, Labels: identity.Labels{"app": s.Name}, Service: s,
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 89, byte(i >> 8), byte(i)})}, Local: true, Source: identity.SourceCNI, Since: now})
	}
	var others otherNodes
	for i := range edges {
		k := flow.Key{Client: flow.End{Kind: identity.Pod, Service: service(i)}, Protocol: identity.TCP, Port: uint16(1 + i/2000)}
		if k.Server = (flow.End{Kind: identity.Pod, Service: service(i + 1)}); i%5 == 0 {
			k.Server = flow.End{Kind: identity.World, Name: fmt.Sprintf("host%d.example", i)}
		}
		others.edges = append(others.edges, flow.Edge{Key: k, First: now, Last: now})
	}
	n.Observer.Connect(observe.Hooks{Cluster: others})

	for i := range alerts {
		client := "shop/web"
		if i > 0 {
			client = service(i).String()
		}
		n.Alerts.List.Add(alert.Alert{Kind: alert.NewEdge, Severity: alert.Medium, Verdict: policy.Allow, Time: now, First: now, Last: now,
			Count: 1, Client: alert.Party{Service: client}, Server: server, Protocol: identity.TCP, Port: 443, Fix: "add a rule"}, policy.Egress)
	}
	now = now.Add(time.Minute)
	n.Alerts.List.Due()
	return n
}

var alertedServers = map[string]alert.Party{
	"service": {Service: "shop/cart"},
	"address": {Service: "world", Addr: netip.MustParseAddr("192.0.2.80")},
	"name":    {Service: "world", Addr: netip.MustParseAddr("192.0.2.80"), Name: "files.example.com"},
}

func TestQuarantineIsAdvisedWhileTheClientRuns(t *testing.T) {
	// The advice about a foreign program follows that to quarantine.
	for name, process := range map[string]*flow.Process{"an unknown program": nil, "a foreign program": {Command: "nc", NotInImage: "new"}} {
		n := withAlerts(t, alertedServers["service"], 0, 1, 0)
		now := n.Alerts.List.Now()
		n.Alerts.List.Add(alert.Alert{
			Kind: alert.NewEdge, Severity: alert.High, Verdict: policy.Allow, Time: now, First: now, Last: now, Count: 1,
			Client: alert.Party{Service: "team0/app0", Workload: "team0/pod0", Process: process}, Server: alertedServers["service"],
			Protocol: identity.TCP, Port: 443, Details: &alert.Details{Changes: []string{program.Usual}},
		}, policy.Egress)
		n.Alerts.List.Now = func() time.Time { return now.Add(time.Minute) }
		n.Alerts.List.Due()

		expect := func(when string, want int) {
			a := n.Query.CheckDenials(n.Alerts.List.List())[0]
			if got := strings.Count(fmt.Sprint(a.Advice, a.Details.Advice, a.Details.Commands), "bulkhead quarantine"); got != want {
				t.Errorf("%s, %s: got the command %d times, want %d", name, when, got, want)
			}
		}
		expect("while the client runs", 3) // in the sentence and in both lists
		n.Index.Withdraw("pod0", identity.SourceCNI)
		expect("after it has ended", 0)
		n.Index.SetPartial(true)
		expect("while not all workloads are known", 3)
	}
}

// TestDenialsIgnoreUnrelatedEdges guards the dispatcher, which sends no other alert during the check.
func TestDenialsIgnoreUnrelatedEdges(t *testing.T) {
	const edges = 5000
	for name, server := range alertedServers {
		n := withAlerts(t, server, 1, 0, edges)
		if list := n.Alerts.List.List(); len(list) != 1 || !strings.Contains(fmt.Sprint(list[0].Details.Advice), "bulkhead deny") {
			t.Fatalf("%s: got %+v, want an alert that advises a denial", name, list)
		}
		if got := testing.AllocsPerRun(1, func() { n.Query.CheckDenials(n.Alerts.List.List()) }); got >= edges {
			t.Errorf("%s: got %.0f allocations, want fewer than the %d edges", name, got, edges)
		}
	}
}

func TestCallsToHostsIncludeAliases(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	call := func(name string, aliases ...flow.DNSName) flow.Edge {
		client := flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}}
		e := flow.Edge{Key: flow.Key{Client: client, Server: flow.End{Name: name}, Protocol: identity.TCP, Port: 443}, First: now, Last: now}
		for _, alias := range aliases {
			e.Names.Items = append(e.Names.Items, flow.Seen[flow.DNSName]{What: alias, At: now})
		}
		return e
	}
	n.Observer.Connect(observe.Hooks{Cluster: otherNodes{edges: []flow.Edge{call("cdn.example"), call("other.example"), call("www.example", "cdn.example")}}})
	got := n.Observer.CallsToHosts(func(name string) bool { return name == "cdn.example" })
	if len(got) != 2 || got[0].Server.Name != "cdn.example" || got[1].Server.Name != "www.example" {
		t.Errorf("got %v, want the calls to cdn.example and www.example", got)
	}
}

func BenchmarkCheckDenials(b *testing.B) {
	for name, server := range alertedServers {
		for _, alerts := range []int{1, 200} {
			b.Run(fmt.Sprint(name, "/", alerts), func(b *testing.B) {
				n := withAlerts(b, server, alerts, 10_000, 100_000)
				n.Query.CheckDenials(n.Alerts.List.List())
				b.ReportAllocs()
				for b.Loop() {
					n.Query.CheckDenials(n.Alerts.List.List())
				}
			})
		}
	}
}
