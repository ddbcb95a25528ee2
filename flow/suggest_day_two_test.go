package flow

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// owned adds a pod in namespace shop with the address 10.1.0.host. kind and service are the kind
// and name of its owner.
func (h *shopTraffic) owned(host int, kind, service, labels string, declared ...uint16) {
	name := fmt.Sprintf("%s-%d", service, host)
	w := identity.Workload{ID: name, Namespace: "shop", Name: name, Node: "node-a", Labels: labelsOf(labels), Operated: kind == "Cluster",
		Service: identity.Service{Namespace: "shop", Name: service}, Addrs: []netip.Addr{netip.MustParseAddr(podAddr(host))},
		Local: true, Source: identity.SourceCNI, Since: morning.Add(-time.Hour)}
	if kind == "StatefulSet" {
		w.Labels["statefulset.kubernetes.io/pod-name"] = name
	}
	for _, p := range declared {
		w.Ports = append(w.Ports, identity.ContainerPort{Protocol: identity.TCP, Port: p})
	}
	h.ix.Upsert(w)
	h.view = h.ix.View()
}

func podAddr(host int) string { return fmt.Sprintf("10.1.0.%d", host) }

func labelsOf(text string) identity.Labels {
	l := identity.Labels{}
	for _, kv := range strings.Fields(text) {
		k, v, _ := strings.Cut(kv, "=")
		l[k] = v
	}
	return l
}

// front adds a Service with port 80 and returns its address.
func (h *shopTraffic) front(name, selector string, endpoints ...string) string {
	addr := fmt.Sprintf("10.96.0.%d", 20+len(h.view.Services))
	s := identity.KubeService{Namespace: "shop", Name: name, Selector: labelsOf(selector), Addrs: []netip.Addr{netip.MustParseAddr(addr)},
		Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80}}}
	for _, e := range endpoints {
		s.Endpoints = append(s.Endpoints, identity.Endpoint{Addr: netip.MustParseAddr(e), Protocol: identity.TCP, Port: 80})
	}
	h.ix.SetServices(append(slices.Clone(h.view.Services), s))
	h.view = h.ix.View()
	return addr
}

func (h *shopTraffic) tcp(client int, server string, port uint16) {
	h.call(podAddr(client), server, identity.TCP, port)
}

// TestDayTwo generates policy, changes the cluster, and evaluates connections that were never observed.
func TestDayTwo(t *testing.T) {
	type call struct{ client, server, port int }
	for _, tt := range []struct {
		name                 string
		learn, change        func(h *shopTraffic)
		listening            []identity.ContainerPort // ports on which shop/db listens
		pass, inferred, deny []call                   // the inferred calls pass unless ObservedOnly is set
	}{
		{name: "an operator scales a database from one member and fails over",
			learn: func(h *shopTraffic) {
				h.owned(10, "Cluster", "db", "pg.example/cluster=db pg.example/instanceName=db-10 pg.example/podRole=instance role=primary", 80)
				h.owned(20, "", "web", "app=web")
				h.tcp(20, h.front("db-rw", "pg.example/cluster=db role=primary"), 80)
			}, change: func(h *shopTraffic) {
				h.owned(11, "Cluster", "db", "pg.example/cluster=db pg.example/instanceName=db-11 pg.example/podRole=instance role=replica", 80)
				h.owned(12, "", "db-join", "pg.example/cluster=db pg.example/jobRole=join")
				h.owned(30, "", "other", "app=other")
			},
			listening: []identity.ContainerPort{{Protocol: identity.TCP, Port: 8008}},
			pass:      []call{{20, 11, 80}}, inferred: []call{{11, 10, 80}, {10, 11, 8008}, {12, 10, 80}},
			deny: []call{{30, 11, 80}, {20, 10, 8008}, {11, 10, 22}}},
		{name: "a second database of the same operator",
			learn: func(h *shopTraffic) {
				h.owned(10, "StatefulSet", "db", "application=pg cluster-name=db")
				h.owned(20, "", "pooler", "application=pooler cluster-name=db")
				h.tcp(20, podAddr(10), 80)
			}, change: func(h *shopTraffic) {
				h.owned(11, "StatefulSet", "billing", "application=pg cluster-name=billing")
				h.owned(21, "", "billing-pooler", "application=pooler cluster-name=billing")
			}, pass: []call{{21, 11, 5432}}, deny: []call{{20, 11, 80}, {21, 10, 80}}},
		{name: "a second release of the same chart",
			learn: func(h *shopTraffic) {
				h.owned(10, "StatefulSet", "db", "app=db release=db")
				h.owned(20, "", "web", "app=web")
				h.tcp(20, podAddr(10), 80)
			}, change: func(h *shopTraffic) {
				h.owned(11, "StatefulSet", "blog-db", "app=db release=blog")
				h.owned(21, "", "blog", "app=blog")
			}, pass: []call{{21, 11, 80}}, deny: []call{{20, 11, 80}}},
		{name: "a new track behind a Service",
			learn: func(h *shopTraffic) {
				h.owned(10, "", "api", "app=api ring=inner")
				h.owned(11, "", "api-outer", "app=api ring=outer")
				h.owned(20, "", "web", "app=web")
				h.owned(30, "", "db", "app=db")
				h.tcp(20, h.front("api", "app=api"), 80)
				h.tcp(10, podAddr(30), 80)
			}, change: func(h *shopTraffic) { h.owned(12, "", "api-next", "app=api ring=next") },
			inferred: []call{{20, 12, 80}, {12, 30, 80}}, deny: []call{{20, 30, 80}, {20, 12, 81}, {10, 11, 80}}},
		{name: "a Service is switched from blue to an idle green",
			learn: func(h *shopTraffic) {
				h.owned(10, "", "api-blue", "app=api color=blue")
				h.owned(11, "", "api-green", "app=api color=green")
				h.owned(20, "", "web", "app=web")
				h.owned(30, "", "db", "app=db")
				h.call(nodeAddr, podAddr(11), identity.TCP, 80)
				h.tcp(20, h.front("api", "app=api color=blue"), 80)
				h.tcp(10, podAddr(30), 80)
			}, inferred: []call{{20, 11, 80}, {11, 30, 80}}, deny: []call{{11, 20, 80}}},
		{name: "a Service that selects a whole chart widens nothing",
			learn: func(h *shopTraffic) {
				h.owned(10, "", "api", "app=shop component=api")
				h.owned(20, "", "web", "app=shop component=web")
				h.owned(30, "", "db", "app=db")
				h.front("metrics", "app=shop")
				h.tcp(10, podAddr(30), 80)
			}, deny: []call{{20, 30, 80}}},
		{name: "a port per transfer",
			learn: func(h *shopTraffic) {
				h.owned(10, "", "files", "app=files")
				h.owned(20, "", "web", "app=web")
				for i := range uint16(12) {
					h.tcp(20, podAddr(10), 30001+i*37%99)
				}
				h.tcp(20, podAddr(10), 2121)
			}, inferred: []call{{20, 10, 30000}, {20, 10, 30100}}, deny: []call{{20, 10, 22}, {20, 10, 2122}, {20, 10, 31000}}},
		{name: "a port per start, beside fixed high ports",
			learn: func(h *shopTraffic) {
				h.owned(10, "", "rmi", "app=rmi")
				h.owned(11, "", "grpc", "app=grpc", 50051)
				h.owned(12, "", "bare", "app=bare")
				h.owned(13, "", "bare", "app=bare")
				h.owned(14, "", "worker", "app=worker")
				h.owned(15, "", "worker", "app=worker")
				h.owned(16, "", "lone", "app=lone", 9090)
				h.owned(20, "", "web", "app=web")
				h.tcp(20, podAddr(10), 41234)
				h.now = h.now.Add(time.Hour)
				h.tcp(20, podAddr(10), 35001)
				h.tcp(20, podAddr(11), 50051)
				h.tcp(20, podAddr(12), 50051)
				h.tcp(20, podAddr(13), 50051)
				h.tcp(20, podAddr(14), 41647)
				h.tcp(20, podAddr(15), 39181)
				h.tcp(20, podAddr(16), 50051)
			}, inferred: []call{{20, 10, 60000}, {20, 14, 45000}},
			deny: []call{{20, 10, 8080}, {11, 14, 39181}, {20, 11, 50053}, {20, 12, 50053}, {20, 16, 50053}}},
	} {
		for _, o := range []Options{{}, {Format: Kubernetes}, {ObservedOnly: true}} {
			t.Run(fmt.Sprint(tt.name, " ", o.Format, " ", o.ObservedOnly), func(t *testing.T) {
				h := newShopTraffic()
				tt.learn(h)
				o.Listening = map[identity.Service][]identity.ContainerPort{{Namespace: "shop", Name: "db"}: tt.listening}
				text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, o)
				set := parse(t, text)
				allowed(t, set, h.view, h.log)
				report := simulate.Compare(nil, simulate.World{Set: set}, nil)
				if got, want := len(report.Rules)-len(report.Unused()), strings.Count(text, simulate.InferredMark); got != want {
					t.Errorf("%d of %d inferred rules are exempt from being unused:\n%s", got, want, text)
				}
				if tt.change != nil {
					tt.change(h)
				}
				peer := func(host int) identity.Peer { return h.view.Peer(netip.MustParseAddr(podAddr(host))) }
				check := func(calls []call, want bool) {
					for _, c := range calls {
						d := set.Evaluate(h.view, policy.Connection{Client: peer(c.client), Server: peer(c.server), Protocol: identity.TCP, Port: uint16(c.port)})
						if (d.Verdict == policy.Allow) != want {
							t.Errorf("%+v: %s under\n%s", c, d.Verdict, text)
						}
					}
				}
				check(tt.pass, true)
				check(tt.inferred, !o.ObservedOnly)
				check(tt.deny, false)
				if n := strings.Count(text, "# "+simulate.InferredMark); n > 0 && (o.ObservedOnly || !strings.Contains(text, fmt.Sprintf("marked with a comment: %d;", n))) {
					t.Errorf("%d inferred rules are not wanted or not counted:\n%s", n, text)
				}
			})
		}
	}
}

// A rule for an address is marked as fragile until a replica on any node looks up its name.
func TestFragileAddress(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "", "web", "app=web")
	h.tcp(10, "198.51.100.7", 443)
	edges := replay(t, h.log, Limits{}).Edges()
	if text := generate(t, edges, h.view, Options{}); !strings.Contains(text, "# Fragile, allowed by address: shop/web → 198.51.100.7.") {
		t.Errorf("not flagged:\n%s", text)
	}
	h.log = nil
	h.callName(podAddr(10), "pay.example.com", "198.51.100.7", 443)
	text := generate(t, append(edges, replay(t, h.log, Limits{}).Edges()...), h.view, Options{})
	if strings.Contains(text, "198.51.100.7") || !strings.Contains(text, "dnsName: pay.example.com") {
		t.Errorf("not replaced:\n%s", text)
	}
}

// The endpoints of a Service without a selector become workloads or outside hosts in a policy,
// never pod addresses.
func TestServiceWithoutSelector(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "", "web", "app=web")
	h.owned(11, "", "db", "app=db")
	h.tcp(10, h.front("db", "", podAddr(11)), 80)
	h.tcp(10, h.front("managed", "", "198.51.100.7"), 80)
	for i := range h.log {
		h.log[i].backends = nil
	}
	text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, Options{Service: "shop/web"})
	if !strings.Contains(text, "app: db") || !strings.Contains(text, "198.51.100.7/32") || strings.Contains(text, "10.1.0.11") {
		t.Errorf("generated:\n%s", text)
	}
}

// A client may ask a stateful set for its leader and then call that member directly. That call is
// not held.
func TestRedirectIsNotHeld(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "StatefulSet", "db", "app=db")
	h.owned(20, "", "worker", "app=worker")
	h.owned(21, "", "intruder", "app=intruder")
	vip := h.front("db", "app=db")
	services := slices.Clone(h.view.Services)
	services[0].Ports = []identity.ServicePort{{Protocol: identity.TCP, Port: 80}, {Protocol: identity.TCP, Port: 6379}}
	h.ix.SetServices(services)
	h.view = h.ix.View()
	h.tcp(20, vip, 80)
	h.tcp(20, podAddr(10), 6379)
	h.tcp(21, podAddr(10), 6379)
	held, _ := Review(replay(t, h.log, Limits{}).Edges(), h.view)
	if got := fmt.Sprint(slices.Collect(maps.Keys(held))); got != "[shop/intruder → shop/db TCP/6379]" {
		t.Errorf("held: %s", got)
	}
}

// BenchmarkSuggest shows that the time per service does not depend on the number of services, even
// in one namespace.
func BenchmarkSuggest(b *testing.B) {
	for _, services := range []int{300, 3000} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			w, ix := newFixture(b), identity.NewIndex("node-a")
			pod := func(i int) *identity.Workload { return w.pod("shop", fmt.Sprint("app", i%services), 0) }
			for i := range services {
				ix.Upsert(*pod(i))
				for k := range 20 {
					w.call(peerOf(pod(i)), peerOf(pod(i+1+k*k)), identity.TCP, 8080)
				}
			}
			edges := replay(b, w.log, Limits{}).Edges()
			for b.Loop() {
				if _, err := Render(Suggest(edges, ix.View(), Options{})); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// An observed edge between the members of a stateful set adds no redundant rule.
func TestMemberRuleIsNotRepeated(t *testing.T) {
	h := newShopTraffic()
	h.owned(10, "StatefulSet", "db", "app=db", 2379, 2380)
	h.owned(11, "StatefulSet", "db", "app=db", 2379, 2380)
	h.tcp(10, podAddr(11), 2380)
	if text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, Options{OpenSilent: true}); strings.Count(text, "port: 2380") != 2 {
		t.Errorf("want one rule per direction:\n%s", text)
	}
}
