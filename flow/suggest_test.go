package flow

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// shopTraffic is a view and a list of connections, both of which a test fills.
type shopTraffic struct {
	shop
	ix   *identity.Index
	now  time.Time
	keys [][]Key // the edges of each record, for refuseEdge
}

func newShopTraffic() *shopTraffic {
	h := &shopTraffic{ix: identity.NewIndex("node-a"), now: morning}
	h.ix.SetNode([]netip.Addr{netip.MustParseAddr(nodeAddr)})
	h.ix.SetResolvers([]netip.Addr{netip.MustParseAddr("169.254.20.10")})
	h.ix.SetNetworks(map[string][]netip.Prefix{"office": {netip.MustParsePrefix("192.0.2.0/24")}})
	h.ix.SetPodBlocks([]netip.Prefix{netip.MustParsePrefix("10.1.0.0/16"), netip.MustParsePrefix("fd00:1::/64")})
	return h
}

// pod adds a workload, such as "shop/web-1" with the labels "app=web tier=front".
func (h *shopTraffic) pod(name, labels, addr string) { h.podAt(name, labels, addr, true) }

func (h *shopTraffic) podAt(name, labels, addr string, local bool) {
	ns, pod, _ := strings.Cut(name, "/")
	l := labelsOf(labels)
	h.ix.Upsert(identity.Workload{ID: name, Namespace: ns, Name: pod, Node: "node-a", Labels: l,
		Service: identity.ServiceOfPod(ns, pod, identity.Owner{}, l, nil), Addrs: []netip.Addr{netip.MustParseAddr(addr)},
		Local: local, Source: identity.SourceCNI, Since: morning.Add(-time.Hour)})
	h.view = h.ix.View()
}

// call adds a connection, reported by each end that is a local workload.
func (h *shopTraffic) call(client, server string, proto identity.Protocol, port uint16) {
	h.now = h.now.Add(time.Second)
	c, s := netip.MustParseAddr(client), netip.MustParseAddr(server)
	if w := h.view.Peer(c).Workload; w != nil && w.Local {
		h.record(policy.Egress, h.now, c, s, proto, port)
	}
	if b := h.view.Backends(identity.VIPKey{Addr: s, Protocol: proto, Port: port}); len(b) > 0 {
		s, port = b[0].Workload.Addrs[0], b[0].Port
	}
	if w := h.view.Peer(s).Workload; w != nil && w.Local {
		h.record(policy.Ingress, h.now, c, s, proto, port)
	}
}

// callName adds a connection to an outside host that the client looked up by name.
func (h *shopTraffic) callName(client, name, server string, port uint16) {
	h.call(client, server, identity.TCP, port)
	h.log[len(h.log)-1].names = []string{name}
}

func (h *shopTraffic) refuse() { // marks the last record as denied
	r := &h.log[len(h.log)-1].record
	r.Event, r.Verdict = Denied, policy.Deny
}

// TestSuggest checks the policies that are generated from small samples of traffic.
func TestSuggest(t *testing.T) {
	tests := []struct {
		name    string
		options Options
		traffic func(h *shopTraffic)
		want    []string // lines that must appear, in this order
		never   []string // text that must not appear
	}{
		{"nothing was seen: no policy, and it is listed", Options{}, func(h *shopTraffic) {
			h.pod("shop/idle-1", "app=idle", "10.1.0.10")
		}, []string{"# No policy for shop/idle: no traffic was observed."}, []string{"kind:"}},

		{"only what was denied is nothing", Options{}, func(h *shopTraffic) {
			h.pod("shop/db-1", "app=db", "10.1.0.10")
			h.call("203.0.113.5", "10.1.0.10", identity.TCP, 22)
			h.refuse()
		}, []string{"# No policy for shop/db: policy denies all of its observed traffic, see bulkhead alerts."}, []string{"kind:"}},

		{"seen at work, but never calling or called: closed, and the summary says so", Options{}, func(h *shopTraffic) {
			h.pod("shop/db-1", "app=db", "10.1.0.10")
			h.pod("shop/cron-1", "app=cron", "10.1.0.11")
			h.call(nodeAddr, "10.1.0.10", identity.TCP, 8080)
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 5432)
		}, []string{"name: cron", "policyTypes: [Ingress, Egress]\n  egress:", "name: db", "policyTypes: [Ingress, Egress]\n  ingress:", "port: 5432",
			"# Egress closed, never seen to call out: shop/db (watched 1h).", "# Ingress closed, never seen to be called: shop/cron (watched 1h)."}, []string{"8080"}},

		{"a pod of another node that is older than Bulkhead", Options{Nodes: map[string]bool{"node-a": true}}, func(h *shopTraffic) {
			h.podAt("shop/db-1", "app=db", "10.1.0.10", false)
			h.pod("shop/cron-1", "app=cron", "10.1.0.11")
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 5432)
		}, []string{"# Egress closed, never seen to call out: shop/db (watched 0s)."}, nil},

		{"silence may stay open", Options{OpenSilent: true}, func(h *shopTraffic) {
			h.pod("shop/db-1", "app=db", "10.1.0.10")
			h.pod("shop/web-1", "app=web", "10.1.0.11")
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 5432)
		}, []string{"name: db", "policyTypes: [Ingress]", "name: web", "policyTypes: [Egress]"}, []string{"closed"}},

		{"probes and DNS need no rule", Options{}, func(h *shopTraffic) {
			h.pod("shop/idle-1", "app=idle", "10.1.0.10")
			h.call(nodeAddr, "10.1.0.10", identity.TCP, 8080)
			h.call("10.1.0.10", "169.254.20.10", identity.UDP, 53)
		}, []string{"policyTypes: [Ingress, Egress]\n---"}, []string{"53", "8080"}},

		{"a network, the node, an address, a name", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.call("10.1.0.10", "192.0.2.7", identity.TCP, 25)
			h.call("10.1.0.10", nodeAddr, identity.TCP, 10250)
			h.call("10.1.0.10", "198.51.100.7", identity.TCP, 443)
			h.call("10.1.0.10", "198.51.100.7", identity.ICMP, 8)
			h.callName("10.1.0.10", "api.example.com", "198.51.100.8", 443)
		}, []string{"network: node", "network: office", "cidr: 198.51.100.7/32", "protocol: ICMP, port: 8", "port: 443", "dnsName: api.example.com"}, []string{"198.51.100.8"}},

		{"the same as a NetworkPolicy", Options{Format: Kubernetes}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.call("10.1.0.10", "192.0.2.7", identity.TCP, 25)
			h.call("10.1.0.10", nodeAddr, identity.TCP, 10250)
			h.call("10.1.0.10", "198.51.100.7", identity.ICMP, 8)
			h.callName("10.1.0.10", "api.example.com", "198.51.100.8", 443)
		}, []string{"kind: NetworkPolicy", "cidr: 10.1.0.1/32", "cidr: 192.0.2.0/24",
			"# api.example.com, by its observed address, because NetworkPolicy does not support DNS names.", "cidr: 198.51.100.8/32",
			"# Left out, egress of shop/web: a kubernetes policy cannot express ICMP/8."}, []string{"network:", "protocol: ICMP", "dnsName"}},

		{"an address that changes is one name", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			for i := range 300 {
				h.callName("10.1.0.10", "assets.cdn.example", fmt.Sprintf("198.51.%d.%d", i/200, i%200), 443)
			}
		}, []string{"- {to: [{dnsName: assets.cdn.example}], ports: [{protocol: TCP, port: 443}]}"}, []string{"cidr", "world"}},

		{"in a NetworkPolicy it is the internet, and a comment says so", Options{Format: Kubernetes}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.callName("10.1.0.10", "assets.cdn.example", "198.51.100.8", 443)
			h.callName("10.1.0.10", "assets.cdn.example", "198.51.100.9", 443)
		}, []string{"# assets.cdn.example, whose address changes: NetworkPolicy does not support DNS names, so this is the whole internet.",
			"cidr: 0.0.0.0/0, except: [10.1.0.0/16]", "cidr: '::/0', except: ['fd00:1::/64']"}, nil},

		{"a name that the cluster answers for is an address", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.callName("10.1.0.10", "kubernetes.default.svc", "198.51.100.8", 443)
		}, []string{"cidr: 198.51.100.8/32"}, []string{"dnsName"}},

		{"many addresses without a name may be the internet", answer("hosts:shop/web:TCP/443=public"), func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			for i := range 9 {
				h.call("10.1.0.10", fmt.Sprintf("198.51.100.%d", i+1), identity.TCP, 443)
			}
			h.call("10.1.0.10", "198.51.100.1", identity.TCP, 80)
		}, []string{"# It may call every public address on this port.", "cidr: 0.0.0.0/0", "port: 443", "cidr: 198.51.100.1/32", "port: 80"}, []string{"198.51.100.2/32"}},

		{"a published port is open to the outside, and not to other workloads", answer("published:shop/web:TCP/8080=outside"), func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.pod("shop/test-1", "app=test", "10.1.0.11")
			h.call("203.0.113.5", "10.1.0.10", identity.TCP, 8080)
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 8080)
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 9090)
		}, []string{"name: web", "app: test", "port: 8080", "port: 9090", "- {from: [{network: world}], ports: [{protocol: TCP, port: 8080}]}"}, []string{"203.0.113", "- ports:"}},

		{"a host beside the cluster is not", Options{}, func(h *shopTraffic) {
			h.pod("shop/db-1", "app=db", "10.1.0.10")
			h.call("172.16.3.4", "10.1.0.10", identity.TCP, 5432)
		}, []string{"- {from: [{ipBlock: {cidr: 172.16.3.4/32}}], ports: [{protocol: TCP, port: 5432}]}"}, nil},

		{"many of them do not open the port", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			for i := range 9 {
				h.call(fmt.Sprintf("172.16.3.%d", i+1), "10.1.0.10", identity.TCP, 8080)
			}
		}, []string{"cidr: 172.16.3.1/32", "cidr: 172.16.3.9/32", "# Question: Who may call TCP/8080 of shop/web"}, []string{"- ports:", "world"}},

		{"what the world does not hold is written by itself", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			for i := range 4 {
				h.call("10.1.0.10", fmt.Sprintf("224.0.0.%d", i+1), identity.UDP, 5353)
			}
		}, []string{"cidr: 224.0.0.1/32", "cidr: 224.0.0.4/32"}, []string{"network: world"}},

		{"a peer of another namespace", Options{Service: "shop/web"}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.pod("data/db-1", "app=db", "10.1.0.11")
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
		}, []string{"name: web", "app: db", "namespaceSelector:", "kubernetes.io/metadata.name: data"}, []string{"name: db"}},

		{"one namespace", Options{Namespace: "data"}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.pod("data/db-1", "app=db", "10.1.0.11")
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
		}, []string{"name: db"}, []string{"name: web,"}},

		{"the same rules: one policy", Options{}, func(h *shopTraffic) {
			h.pod("shop/db-1", "app=db", "10.1.0.10")
			h.pod("shop/nightly-1", "app=nightly", "10.1.0.11")
			h.pod("shop/weekly-1", "app=weekly", "10.1.0.12")
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, 5432)
			h.call("10.1.0.12", "10.1.0.10", identity.TCP, 5432)
		}, []string{"name: nightly", "podSelector: {matchExpressions: [{key: app, operator: In, values: [nightly, weekly]}]}"}, []string{"name: weekly"}},

		{"a resolver is for every pod", Options{}, func(h *shopTraffic) {
			h.pod("kube-system/dns-1", "k8s-app=kube-dns", "10.1.0.10")
			h.pod("shop/web-1", "app=web", "10.1.0.11")
			h.ix.SetResolvers([]netip.Addr{netip.MustParseAddr("10.1.0.10")})
			h.view = h.ix.View()
			h.call("10.1.0.11", "10.1.0.10", identity.UDP, 53)
		}, []string{"name: kube-dns", "- {from: [{namespaceSelector: {}}], ports: [{protocol: TCP, port: 53}, {protocol: UDP, port: 53}]}", "name: web", "policyTypes: [Ingress, Egress]\n---"}, nil},

		{"DNS that needs a rule gets one for long answers, too", Options{}, func(h *shopTraffic) {
			h.pod("kube-system/dns-1", "k8s-app=kube-dns", "10.1.0.10")
			h.pod("shop/web-1", "app=web", "10.1.0.11")
			h.ix.SetBuiltIns(true, false)
			h.view = h.ix.View()
			h.call("10.1.0.11", "10.1.0.10", identity.UDP, 53)
		}, []string{"name: web", "egress:", "ports: [{protocol: TCP, port: 53}, {protocol: UDP, port: 53}]"}, nil},

		{"a resolver on the node, as Podman has it", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.11")
			h.ix.SetResolvers([]netip.Addr{netip.MustParseAddr(nodeAddr)})
			h.view = h.ix.View()
			h.call("10.1.0.11", nodeAddr, identity.UDP, 53)
		}, []string{"name: web", "policyTypes: [Ingress, Egress]"}, []string{"port: 53"}},

		{"what most services call, and what calls most services", answer("scraper:monitoring/scraper=all", "shared:monitoring/traces:TCP/4317=cluster"), func(h *shopTraffic) {
			h.pod("monitoring/scraper-1", "app=scraper", "10.1.0.10")
			h.pod("monitoring/traces-1", "app=traces", "10.1.0.11")
			for i := range 6 {
				a := fmt.Sprintf("10.1.0.%d", 20+i)
				h.pod(fmt.Sprintf("shop/s%d-1", i), fmt.Sprintf("app=s%d", i), a)
				h.call("10.1.0.10", a, identity.TCP, uint16(9100+i))
				h.call(a, "10.1.0.11", identity.TCP, 4317)
			}
		}, []string{"name: scraper", "# It calls most services, so it may call every pod.\n  - to: [{namespaceSelector: {}}]\n---",
			"name: traces", "# Most services call it, so every pod may.\n  - {from: [{namespaceSelector: {}}], ports: [{protocol: TCP, port: 4317}]}",
			"name: s0", "app: scraper", "port: 9100"}, nil},

		{"a front end that calls most of its own shop is no scraper", Options{}, func(h *shopTraffic) {
			h.pod("shop/front-1", "app=front", "10.1.0.10")
			for i := range 6 {
				h.pod(fmt.Sprintf("shop/s%d-1", i), fmt.Sprintf("app=s%d", i), fmt.Sprintf("10.1.0.%d", 20+i))
				h.call("10.1.0.10", fmt.Sprintf("10.1.0.%d", 20+i), identity.TCP, 80)
			}
		}, []string{"name: front", "values: [s0, s1, s2, s3, s4, s5]"}, []string{"namespaceSelector"}},

		{"an ambiguous service label is replaced by the fewest sufficient labels", Options{Service: "shop/api"}, func(h *shopTraffic) {
			h.pod("shop/api-1", "app.kubernetes.io/name=api app=shop tier=back pod-template-hash=1", "10.1.0.10")
			h.pod("shop/api-2", "app.kubernetes.io/name=api app=shop tier=back pod-template-hash=2", "10.1.0.11")
			h.call("203.0.113.5", "10.1.0.10", identity.TCP, 80)
		}, []string{"matchLabels:", "app.kubernetes.io/name: api", "policyTypes:"}, []string{"tier", "hash"}},

		{"a service without the naming labels, named after its owner", Options{Service: "shop/batch"}, func(h *shopTraffic) {
			h.pod("shop/batch", "team=data job=nightly", "10.1.0.10")
			h.pod("shop/other", "team=data job=hourly", "10.1.0.11")
			h.call("10.1.0.10", "198.51.100.7", identity.TCP, 443)
		}, []string{"matchLabels:", "job: nightly"}, []string{"team"}},

		{"services with the same labels are selected by their names", Options{}, sameLabels,
			[]string{"bulkhead.dev/service: one"}, []string{"team: data", "No policy for shop/one"}},

		{"a NetworkPolicy names the label that services with the same labels need", Options{Format: Kubernetes}, sameLabels,
			[]string{"Broader than observed", "team: data", "# No policy for shop/one: no labels distinguish shop/one from other workloads " +
				"in a NetworkPolicy; add the label bulkhead.dev/service-name=one to its pod template"}, []string{"bulkhead.dev/service:"}},

		{"a NetworkPolicy does not open a server to its namespace for a client without labels", Options{Format: Kubernetes}, func(h *shopTraffic) {
			h.pod("shop/backup", "job-name=backup", "10.1.0.10")
			h.pod("shop/db-1", "app=db", "10.1.0.12")
			h.call("10.1.0.10", "10.1.0.12", identity.TCP, 5432)
		}, []string{"bulkhead.dev/service-name=backup"}, []string{"podSelector: {}"}},

		{"workloads of other nodes only", Options{Service: "shop/db"}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.podAt("shop/db-1", "app=db", "10.1.0.11", false)
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
		}, []string{"# No policy for shop/db: its workloads run on other nodes, and their traffic was not observed here"}, []string{"kind:"}},

		{"no direction of unobserved workloads is closed", Options{Service: "shop/db"}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.pod("shop/db-1", "app=db", "10.1.0.11")
			h.podAt("shop/db-2", "app=db", "10.1.0.12", false)
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
		}, []string{"policyTypes: [Ingress]"}, []string{"closed"}},

		{"a job that has ended has its policy, and rules at the other end", Options{}, func(h *shopTraffic) {
			h.pod("shop/nightly-1", "app=nightly", "10.1.0.10")
			h.pod("shop/db-1", "app=db", "10.1.0.11")
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
			h.ix.Withdraw("shop/nightly-1", identity.SourceCNI)
			h.view = h.ix.View()
		}, []string{"name: db", "from: [{podSelector: {matchLabels: {app: nightly}}}]", "name: nightly", "to: [{podSelector: {matchLabels: {app: db}}}]"}, nil},

		{"a peer of whom nothing is known: the direction stays as it is, and the summary says so", Options{}, func(h *shopTraffic) {
			h.pod("shop/web-1", "app=web", "10.1.0.10")
			h.pod("shop/db-1", "app=db", "10.1.0.11")
			h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
			h.ix = newShopTraffic().ix
			h.pod("shop/web-1", "app=web", "10.1.0.10")
		}, []string{"# No policy for shop/db: nothing is known of its workloads.", "# Left out, egress of shop/web: nothing is known of the workloads of shop/db."}, []string{"Egress"}},

		{"a name that no object may have", Options{}, func(h *shopTraffic) {
			h.pod("shop/x", "app=My_App", "10.1.0.10")
			h.call("10.1.0.10", "198.51.100.7", identity.TCP, 443)
		}, []string{"name: my-app-", "app: My_App"}, nil},

		{"an untrusted name cannot end a comment", Options{}, func(h *shopTraffic) {
			h.pod("shop/web\nkind: Evil", "", "10.1.0.10")
			h.call("10.1.0.10", "198.51.100.7", identity.TCP, 443)
		}, []string{"web?kind: Evil"}, []string{"\nkind: Evil"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newShopTraffic()
			tt.traffic(h)
			text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, tt.options)
			parse(t, text)
			rest := text
			for _, want := range tt.want {
				_, after, ok := strings.Cut(rest, want)
				if !ok {
					t.Fatalf("%q is missing (here or in this order):\n%s", want, text)
				}
				rest = after
			}
			for _, never := range tt.never {
				if strings.Contains(text, never) {
					t.Errorf("%q must not be there:\n%s", never, text)
				}
			}
		})
	}
}

// A call to a Service that had no backends at the time is allowed to its current backends.
func TestServiceThatHasWorkloadsNow(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", "10.1.0.10")
	h.ix.SetServices([]identity.KubeService{{Namespace: "shop", Name: "db", Selector: identity.Labels{"app": "db"},
		Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.7")}, Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 5432}}}})
	h.view = h.ix.View()
	h.call("10.1.0.10", "10.96.0.7", identity.TCP, 80)
	edges := replay(t, h.log, Limits{}).Edges()
	if text := generate(t, edges, h.view, Options{Service: "shop/web"}); !strings.Contains(text, "cidr: 10.96.0.7/32") || !strings.Contains(text, "# The Service shop/db, behind which no workload is known.") {
		t.Errorf("without workloads:\n%s", text)
	}
	allowed(t, parse(t, generate(t, edges, h.view, Options{})), h.view, h.log)
	h.pod("shop/db-1", "app=db", "10.1.0.11")
	text := generate(t, edges, h.view, Options{Service: "shop/web"})
	if !strings.Contains(text, "app: db") || !strings.Contains(text, "port: 5432") || strings.Contains(text, "10.96.0.7/32") {
		t.Errorf("with workloads:\n%s", text)
	}
}

// An address whose workload became known only later is written as that workload.
func TestNodeThatJoinedLater(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", "10.1.0.10")
	h.call("10.1.0.10", "10.1.0.11", identity.TCP, 5432)
	h.call("10.1.0.12", "10.1.0.10", identity.TCP, 80)
	edges := replay(t, h.log, Limits{}).Edges()
	h.pod("shop/db-1", "app=db", "10.1.0.11")
	h.pod("shop/lb-1", "app=lb", "10.1.0.12")
	text := generate(t, edges, h.view, Options{})
	if strings.Contains(text, "cidr") || strings.Count(text, "app: db") != 2 || strings.Count(text, "app: lb") != 2 {
		t.Errorf("generated:\n%s", text)
	}
}

// More of the same traffic does not change the policies, and one new edge adds one rule.
func TestMoreTrafficMinimalDiff(t *testing.T) {
	s := openShop(t, "online-boutique")
	repeat := func(n int) []event {
		var log []event
		for i := range n {
			for _, e := range s.log {
				e.record.Time = e.record.Time.Add(time.Duration(i) * 3 * time.Hour)
				log = append(log, e)
			}
		}
		return log
	}
	text := func(log []event) string {
		list := Suggest(replay(t, log, Limits{}).Edges(), s.view, Options{})
		policies, err := Render(list[:len(list)-1]) // omit the summary, which contains the observation time
		if err != nil {
			t.Fatal(err)
		}
		return string(policies)
	}
	twice := text(repeat(2))
	if diff := cmp.Diff(twice, text(repeat(4))); diff != "" {
		t.Errorf("twice the traffic changed the text:\n%s", diff)
	}
	more := repeat(4)
	a, b := s.peers["paymentservice"][0], s.peers["redis-cart"][0]
	s.record(policy.Egress, morning.Add(20*time.Hour), a, b, identity.TCP, 6379)
	s.record(policy.Ingress, morning.Add(20*time.Hour), a, b, identity.TCP, 6379)
	more = append(more, s.log[len(s.log)-2:]...)
	var added, removed []string
	old, fresh := strings.Split(twice, "\n"), strings.Split(text(more), "\n")
	for _, l := range fresh {
		if !slices.Contains(old, l) {
			added = append(added, l)
		}
	}
	for _, l := range old {
		if !slices.Contains(fresh, l) {
			removed = append(removed, l)
		}
	}
	if len(removed) > 1 || len(added) > 3 || len(fresh)-len(old) > 5 {
		t.Errorf("one new edge: %d lines more, removed %q, new %q", len(fresh)-len(old), removed, added)
	}
}

// The size of the policies grows with services and ports, but not with workloads, addresses or
// connections.
func TestSizeIsBoundedByServicesTimesPorts(t *testing.T) {
	size := func(pods, addrs int) (int, int) {
		h := newShopTraffic()
		h.pod("shop/db-1", "app=db", "10.1.0.10")
		for i := range pods {
			h.pod(fmt.Sprintf("shop/web-%d", i), "app=web", fmt.Sprintf("10.1.%d.%d", 1+i/200, i%200))
			h.call(fmt.Sprintf("10.1.%d.%d", 1+i/200, i%200), "10.1.0.10", identity.TCP, 5432)
		}
		for i := range addrs {
			h.call("10.1.1.0", fmt.Sprintf("198.51.%d.%d", i/200, i%200), identity.TCP, 443)
		}
		text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, answer("hosts:shop/web:TCP/443=public"))
		allowed(t, parse(t, text), h.view, h.log)
		if strings.Contains(text, "3276") {
			t.Error("a client's port is in the text")
		}
		return len(text), strings.Count(text, "port: 5432")
	}
	few, _ := size(4, 10)
	many, rules := size(400, 400)
	if rules != 2 || many > few+100 {
		t.Errorf("%d bytes from 4 workloads and 10 addresses, %d from 400; %d rules for one edge at both ends, want 2", few, many, rules)
	}
}

// TestManyPortsBecomeRanges verifies that many ports that are not held become short ranges, which omit the unused port.
func TestManyPortsBecomeRanges(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/db-1", "app=db", "10.1.0.10")
	h.pod("shop/evil-1", "app=evil", "10.1.0.11")
	for port := uint16(1); port <= 1000; port++ {
		if port != 500 {
			h.call("10.1.0.11", "10.1.0.10", identity.TCP, port)
		}
	}
	text := generate(t, replay(t, h.log, Limits{}).Edges(), h.view, Options{})
	set := parse(t, text)
	allowed(t, set, h.view, h.log)
	d := set.Evaluate(h.view, policy.Connection{Client: h.view.Peer(netip.MustParseAddr("10.1.0.11")),
		Server: h.view.Peer(netip.MustParseAddr("10.1.0.10")), Protocol: identity.TCP, Port: 500})
	if d.Verdict == policy.Allow {
		t.Error("a port that was not seen is allowed")
	}
	if n := strings.Count(text, "\n"); n > 90 || !strings.Contains(text, "endPort: 1000") {
		t.Errorf("%d lines, want a short text with a range:\n%s", n, text)
	}
}

// TestRandomTraffic checks in both formats that the generated policies allow every connection
// that was not denied, do not depend on the order of the records, and select exactly their
// services.
func TestRandomTraffic(t *testing.T) {
	for seed := range uint64(10) {
		h := randomTraffic(seed)
		var first string
		for order, log := range arrangements(h.log) {
			edges := replay(t, log, Limits{WorldAddrs: 12}).Edges()
			text := generate(t, edges, h.view, Options{})
			if first == "" {
				first = text
			}
			if text != first {
				t.Fatalf("seed %d, %s: %s", seed, order, cmp.Diff(first, text))
			}
		}
		set := parse(t, first)
		allowed(t, set, h.view, h.log)
		for _, p := range set.Policies() {
			h.checkSelector(t, p)
		}
		kube := parse(t, generate(t, replay(t, h.log, Limits{WorldAddrs: 12}).Edges(), h.view, Options{Format: Kubernetes}))
		var records []event
		for _, e := range h.log {
			if e.record.Protocol.HasPorts() && !unlabelled(h.view, e.client) && !unlabelled(h.view, e.server) {
				records = append(records, e)
			}
		}
		allowed(t, kube, h.view, records)
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, first)
		}
	}
}

// unlabelled reports whether a peer leads to a service without a common label, which a NetworkPolicy must leave out.
func unlabelled(v *identity.View, p identity.Peer) bool {
	workloads := []*identity.Workload{p.Workload}
	if namespace, name, _ := strings.Cut(p.Network, "/"); p.Kind == identity.VIP {
		workloads = v.Behind(namespace, name)
	} else if p.Workload == nil {
		return false
	}
	return slices.ContainsFunc(workloads, func(w *identity.Workload) bool {
		selector, _ := v.SelectorOf(w.Service, nil)
		return len(selector.MatchLabels) == 0
	})
}

func randomTraffic(seed uint64) *shopTraffic {
	rng := rand.New(rand.NewPCG(seed, 2))
	h := newShopTraffic()
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	var addrs []string
	for i := range 4 + rng.IntN(12) {
		app := pick("web", "db", "cache", "mail", "Odd_Name", "true")
		labels := pick("app="+app, "app="+app+" tier=x", "app.kubernetes.io/name="+app+" app=suite", "name="+app, "")
		a := fmt.Sprintf("10.1.0.%d", 10+i)
		h.pod(fmt.Sprintf("%s/%s-%d", pick("shop", "shop", "data"), "pod"+app, i), labels, a)
		addrs = append(addrs, a)
	}
	h.ix.SetServices([]identity.KubeService{
		{Namespace: "shop", Name: "web", Selector: identity.Labels{"app": "web"}, Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.7")},
			Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 8080}}},
		{Namespace: "shop", Name: "suite", Selector: identity.Labels{"app": "suite"}, Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.8")},
			Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 9090}, {Protocol: identity.UDP, Port: 53, Target: 5353}}},
	})
	h.view = h.ix.View()
	outside := []string{nodeAddr, "169.254.20.10", "192.0.2.7", "169.254.169.254", "224.0.0.251", "10.96.0.7", "10.96.0.8"}
	for range 20 + rng.IntN(150) {
		client, server := pick(addrs...), pick(addrs...)
		switch rng.IntN(4) {
		case 0:
			server = pick(outside...)
		case 1:
			server = fmt.Sprintf("198.51.100.%d", rng.IntN(40))
		case 2:
			client = pick(nodeAddr, fmt.Sprintf("203.0.113.%d", rng.IntN(30)))
		}
		if client == server {
			continue
		}
		proto := []identity.Protocol{identity.TCP, identity.TCP, identity.UDP, identity.SCTP, identity.ICMP}[rng.IntN(5)]
		port := []uint16{53, 80, 443, 5432, 8080}[rng.IntN(5)]
		if proto == identity.ICMP {
			port = 8
		}
		h.call(client, server, proto, port)
	}
	for range len(h.log) / 12 {
		h.refuseEdge(rng.IntN(len(h.log)))
	}
	return h
}

// refuseEdge marks a record as denied, together with all other records of its edges. TestGraph
// covers edges that are only partly denied.
func (h *shopTraffic) refuseEdge(i int) {
	if h.keys == nil {
		for _, e := range h.log {
			s, _ := NewGraph(Limits{}).Observe(e.record, e.client, e.server, e.backends)
			h.keys = append(h.keys, append(s.More, s.Key))
		}
	}
	refused := map[Key]bool{}
	for todo := []int{i}; len(todo) > 0; todo = todo[1:] {
		for _, k := range h.keys[todo[0]] {
			refused[k] = true
		}
		r := &h.log[todo[0]].record
		r.Event, r.Verdict = Denied, policy.Deny
		for j, keys := range h.keys {
			if h.log[j].record.Verdict == policy.Allow && slices.ContainsFunc(keys, func(k Key) bool { return refused[k] }) {
				todo = append(todo, j)
			}
		}
	}
}

// sameLabels lets one of two services with the same labels call a database.
func sameLabels(h *shopTraffic) {
	h.pod("shop/one", "team=data", "10.1.0.10")
	h.pod("shop/two", "team=data", "10.1.0.11")
	h.pod("shop/db-1", "app=db", "10.1.0.12")
	h.call("10.1.0.10", "10.1.0.12", identity.TCP, 5432)
}
