package ledger_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	active = store.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"}}
	shadow = store.PolicyRef{Key: active.Key, Shadow: true}
	apps   = []string{"db", "web", "report", "old"}
)

func addrOf(app string) netip.Addr {
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + slices.Index(apps, app))})
}

// pool has real nodes with one clock. It carries their calls and updates itself, so that no test waits for gossip.
type pool struct {
	t     *testing.T
	dir   string
	now   time.Time
	nodes []*member // the oldest first
	made  int
	bytes int // that the nodes have sent to each other
}

func newPool(t *testing.T) *pool {
	p := &pool{t: t, now: time.Now(), dir: t.TempDir()}
	t.Cleanup(func() {
		for len(p.nodes) > 0 {
			p.kill()
		}
	})
	return p
}

type member struct {
	*node.Node
	pool *pool
	name string
}

func (m *member) Peers() (alive, down []string) {
	for _, other := range m.pool.nodes {
		if other != m {
			alive = append(alive, other.name)
		}
	}
	return alive, nil
}

func (m *member) Ask(ctx context.Context, to, what string, body []byte) ([]byte, error) {
	i := slices.IndexFunc(m.pool.nodes, func(o *member) bool { return o.name == to })
	return m.pool.nodes[i].Hub.Handlers()[what](ctx, m.name, body)
}

func (p *pool) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// add starts a node with the cluster's policy and shadow, on which web has looked up some names.
func (p *pool) add(name string, lookedUp ...string) *member {
	p.made++
	m := &member{pool: p, name: name}
	if name == "" {
		m.name = fmt.Sprintf("node-%03d", p.made)
	}
	dir, err := os.MkdirTemp(p.dir, "node")
	p.must(err)
	m.Node = nodetest.Create(nodetest.WithoutCleanup(p.t), dir, func() time.Time { return p.now }, func(cfg *config.Config) {
		cfg.Node = m.name
		cfg.Cluster = &config.Cluster{Name: "test", Bind: netip.MustParseAddrPort("127.0.0.1:0")}
	})
	p.must(m.Cluster.Join(context.Background()))
	m.Hub.Connect(m)

	record := &lookups.Record{Active: p.now, Started: p.now, StartSeen: true, Found: map[string]time.Time{}}
	for _, name := range lookedUp {
		record.Found[name] = p.now
	}
	if len(lookedUp) > 0 {
		p.must(store.PutLookups(m.Store, map[string]*lookups.Record{"shop/web": record}))
	}
	p.must(m.Restore())
	p.nodes = append(p.nodes, m)
	p.must(m.Ledger.Pull(p.t.Context(), p.nodes[0].name))
	p.must(m.Dataplane.Restore())
	for _, app := range apps {
		m.Index.Upsert(identity.Workload{ID: app, Namespace: "shop", Name: app, Labels: identity.Labels{"app": app}, Local: true,
			Service: identity.Service{Namespace: "shop", Name: app}, Addrs: []netip.Addr{addrOf(app)}, Source: identity.SourceCNI, Since: p.now})
	}
	m.apply(false, "web", "report", "old")
	m.apply(true, "web")
	return m
}

func (m *member) apply(asShadow bool, clients ...string) {
	var rules []string
	for _, app := range clients {
		rules = append(rules, "{from: [{podSelector: {matchLabels: {app: "+app+"}}}]}")
	}
	text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: db, namespace: shop},\n" +
		" spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [" + strings.Join(rules, ", ") + "]}}"
	m.do(api.ApplyRequest{Shadow: asShadow, Files: []api.File{{Name: "db.yaml", Data: text}}})
}

func (m *member) do(r api.ApplyRequest) {
	m.pool.t.Helper()
	_, err := m.Query.Apply(m.pool.t.Context(), r)
	m.pool.must(err)
}

// call reports a connection to db.
func (m *member) call(client string) {
	m.Observer.HandleRecord("db", flow.Record{Time: m.pool.now, Workload: "db", Event: flow.NewConnection, Sensor: flow.InNamespace,
		Direction: policy.Ingress, Verdict: policy.Allow, Count: 1, Protocol: identity.TCP, Port: 5432, Client: addrOf(client), Server: addrOf("db")})
}

// raise reports an event about a service, and returns the notifications.
func (m *member) raise(service string) []alert.Alert {
	now := m.pool.now
	return m.Alerts.List.Add(alert.Alert{Kind: alert.Tamper, Severity: alert.Medium, Node: m.name, Time: now, First: now, Last: now,
		Client: alert.Party{Service: service}, Reason: "a route was added"}, 0)
}

func (m *member) alertOf(service string) alert.Alert {
	m.pool.t.Helper()
	for _, a := range m.Alerts.List.List() {
		if a.Client.Service == service {
			return a
		}
	}
	m.pool.t.Fatalf("%s lists no alert about %s", m.name, service)
	return alert.Alert{}
}

// pass advances the clock, and lets every node do its periodic work.
func (p *pool) pass(d time.Duration) {
	p.now = p.now.Add(d)
	for _, m := range slices.Concat(p.nodes, p.nodes) {
		p.bytes += m.sendNews()
	}
}

// sendNews passes what a node has observed to all nodes, and returns its size.
func (m *member) sendNews() (bytes int) {
	m.Shadows.AddToLedger(false)
	m.Alerting.StoreAlerts()
	for batch, _ := m.Ledger.TakeUpdates(); batch != nil; batch, _ = m.Ledger.TakeUpdates() {
		bytes += len(batch)
		for _, other := range m.pool.nodes {
			other.Ledger.Receive(batch)
		}
	}
	return bytes
}

// kill removes the oldest node, which gets no chance to send anything.
func (p *pool) kill() {
	m := p.nodes[0]
	p.nodes = slices.Clone(p.nodes[1:])
	m.Cluster.Stop()
	p.must(m.Store.Close())
}
