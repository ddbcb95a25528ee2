package publish_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// cluster is an API server and one daemon without a kernel. Every name that team shop must not see contains "secret".
type cluster struct {
	*node.Node
	t          *testing.T
	server     *livetest.Server
	kubeconfig string
	stop       func()
	addrs      map[string]netip.Addr // by namespace/service

	mu  sync.Mutex
	now time.Time
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, server: &livetest.Server{}, now: time.Now().Add(-24 * time.Hour)}
	objects, err := os.ReadFile("testdata/cluster.yaml")
	c.check(err)
	c.server.Apply(t, string(objects))
	c.kubeconfig = livetest.Kubeconfig(t, c.server.Start(t, nil))
	c.start()
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) clock() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *cluster) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// start replaces the daemon by one with an empty disk and no workloads.
func (c *cluster) start() {
	if c.stop != nil {
		c.stop()
	}
	n := nodetest.Open(c.t, c.t.TempDir(), c.clock, func(cfg *config.Config) {
		cfg.Node, cfg.DefaultMode, cfg.Kubernetes = "node1", policy.Enforce, &config.Kubernetes{Kubeconfig: c.kubeconfig}
	})
	c.Node, c.addrs = n, map[string]netip.Addr{}
	n.Index.SetNode([]netip.Addr{netip.MustParseAddr("192.0.2.1")})
	c.stop = nodetest.Run(c.t, n.Kubernetes.Run)
	c.await(n.Kubernetes.Synced)
}

func (c *cluster) await(done func() bool) {
	c.t.Helper()
	wait.Until(c.t, "the cluster", func() (any, bool) { return c.Kubernetes.Status(), done() })
}

// applyPolicies creates objects and waits until they are active.
func (c *cluster) applyPolicies(text string) {
	c.t.Helper()
	list, err := policy.Parse("policies", []byte(text))
	c.check(err)
	for _, p := range list {
		c.server.Apply(c.t, p.Text)
		c.await(func() bool {
			set := c.Desired.Snapshot().Policies.Set
			return set.Find(p.Key()) != nil || set.FindShadow(p.Key()) != nil
		})
	}
}

// pod starts a workload of "namespace/service". Its label app is the service's name, unless labels replace it.
func (c *cluster) pod(service string, labels ...string) {
	s, err := identity.ParseService(service)
	c.check(err)
	w := identity.Workload{ID: service, Namespace: s.Namespace, Name: s.Name + "-1", Service: s, Node: "node1", Labels: identity.Labels{"app": s.Name},
		Local: true, Source: identity.SourceCNI, Since: c.clock(), Ports: []identity.ContainerPort{{Name: "http", Protocol: identity.TCP, Port: 8080}}}
	for _, l := range labels {
		key, value, _ := strings.Cut(l, "=")
		w.Labels[key] = value
	}
	n := len(c.addrs) + 1
	c.addrs[service] = netip.AddrFrom4([4]byte{10, 88, byte(n >> 8), byte(n)})
	w.Addrs = []netip.Addr{c.addrs[service]}
	c.Index.Upsert(w)
}

// connect records a connection at each end that is a workload. Other ends are addresses.
func (c *cluster) connect(client, server string, port uint16, verdict policy.Verdict) {
	addr := func(end string) netip.Addr {
		if a, found := c.addrs[end]; found {
			return a
		}
		return netip.MustParseAddr(end)
	}
	r := flow.Record{Time: c.clock(), Event: flow.NewConnection, Client: addr(client), Server: addr(server), Protocol: identity.TCP, Port: port, Verdict: verdict, Count: 1}
	if verdict == policy.Deny {
		r.Event = flow.Denied
	}
	for dir, id := range map[policy.Direction]string{policy.Egress: client, policy.Ingress: server} {
		if r.Workload, r.Direction = id, dir; c.addrs[id].IsValid() {
			c.Observer.HandleRecord(id, r)
		}
	}
}

// runShop starts services whose policies depend on facts outside their namespace.
func (c *cluster) runShop() {
	c.pod("shop/api-blue", "app=api", "track=blue")
	c.pod("shop/api-green", "app=api", "track=green") // idle
	c.pod("billing/pay-stable", "app=pay", "track=stable")
	c.pod("billing/worker", "role=online")
	c.pod("billing/secret-worker", "app=worker", "role=secret") // app alone does not identify billing/worker
	for _, s := range []string{"shop/web", "shop/db", "billing/scraper", "billing/secret-vault"} {
		c.pod(s)
	}
	for i := range 6 {
		s := fmt.Sprint("secret/secret-", i)
		c.pod(s)
		c.connect(s, "billing/secret-vault", 443, policy.Allow)
		c.connect("billing/scraper", s, 8080, policy.Allow)
	}
	for _, e := range []struct {
		client, server string
		port           uint16
		verdict        policy.Verdict
	}{
		{"203.0.113.9", "shop/web", 8080, policy.Allow}, {"192.0.2.1", "shop/web", 8080, policy.Allow}, {"192.0.2.2", "shop/db", 9100, policy.Allow},
		{"shop/web", "10.96.0.20", 80, policy.Allow}, {"shop/api-blue", "shop/db", 5432, policy.Allow}, {"shop/api-blue", "10.96.0.30", 443, policy.Allow},
		{"shop/api-blue", "198.51.100.7", 443, policy.Allow}, {"billing/worker", "shop/api-blue", 8080, policy.Allow},
		{"billing/scraper", "shop/db", 8080, policy.Allow}, {"shop/web", "billing/pay-stable", 8443, policy.Deny}, {"shop/db", "198.51.100.66", 443, policy.Deny},
	} {
		c.connect(e.client, e.server, e.port, e.verdict)
	}
}

func (c *cluster) publish() {
	c.t.Helper()
	c.check(c.Publisher.Round(c.t.Context()))
}

// kube returns the plugin's client for the API server.
func (c *cluster) kube() *clusterconn.Client {
	return clusterconn.New(clusterconn.Options{Kubeconfig: c.kubeconfig}, "test")
}

// RoundTrip is the daemons' API for a user without access to it.
func (c *cluster) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, api.Errorf(api.Denied, "pods is forbidden")
}

// team returns the client of a user who can read only one namespace.
func (c *cluster) team(namespace string) *api.Client {
	scope := func() string { return namespace }
	return api.NewClientWithTransport("the cluster", backend.New(c.kube(), c, backend.Options{
		Scope: scope, DefaultNamespace: scope, DaemonNamespace: "kube-system", Warn: c.t.Logf, Now: c.clock}))
}

// objects returns the published objects of a namespace as JSON, by name.
func (c *cluster) objects(namespace string) map[string]string {
	var list struct{ Items []json.RawMessage }
	c.check(c.kube().Get(c.t.Context(), servicegraph.Collection(namespace), &list))
	out := map[string]string{}
	for _, item := range list.Items {
		o, err := servicegraph.Decode(item)
		c.check(err)
		out[o.Metadata.Name] = string(item)
	}
	return out
}
