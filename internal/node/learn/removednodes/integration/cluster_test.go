package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

const isolation = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: all, namespace: shop},
 spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}`

// cluster has nodes that call each other directly, and a clock that the test sets.
type cluster struct {
	t     *testing.T
	now   time.Time
	store string
	alive map[string]*node.Node
	down  []string
	pods  int
}

func newCluster(t *testing.T, store string, names ...string) *cluster {
	c := &cluster{t: t, now: minute(-1), store: store, alive: map[string]*node.Node{}}
	for _, name := range names {
		c.start(name, t.TempDir())
		c.now = c.now.Add(time.Second)
	}
	return c.at(0)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

type transport struct {
	*cluster
	self string
}

func (t transport) Peers() (alive, down []string) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.alive)), func(name string) bool { return name == t.self }), t.down
}

func (t transport) Ask(ctx context.Context, name, what string, body []byte) ([]byte, error) {
	if t.alive[name] == nil {
		return nil, errors.New("no answer")
	}
	return t.alive[name].Hub.Handlers()[what](ctx, t.self, body)
}

// besideHungNode adds a member that never answers.
type besideHungNode struct {
	transport
	gaveUp *atomic.Bool // a call to it has ended
}

func (t besideHungNode) Peers() (alive, down []string) {
	alive, down = t.transport.Peers()
	return append(alive, "hung"), down
}

func (t besideHungNode) Ask(ctx context.Context, name, what string, body []byte) ([]byte, error) {
	if name == "hung" {
		<-ctx.Done()
		t.gaveUp.Store(true)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return t.transport.Ask(ctx, name, what, body)
}

// slowTransport counts the messages of a node, and holds each until it receives the outcome.
type slowTransport struct {
	transport
	sent    *atomic.Int32
	outcome chan error
}

func (t slowTransport) Ask(ctx context.Context, name, what string, body []byte) ([]byte, error) {
	if what == "life" {
		t.sent.Add(1)
		if err := <-t.outcome; err != nil {
			return nil, err
		}
	}
	return t.transport.Ask(ctx, name, what, body)
}

func (c *cluster) start(name, dir string) {
	n := nodetest.Create(c.t, dir, func() time.Time { return c.now }, func(cfg *config.Config) {
		cfg.Node, cfg.History.Store = name, c.store
	})
	n.Hub.Connect(transport{c, name})
	n.History.Connect(record.Hooks{
		Identify: n.Observer.OpenCalls, HasElder: n.RemovedNodes.HasElder,
		Open: func(string) ([]flow.Record, bool) { return nil, true },
		Rules: func(id string) (dataplane.Confirmed, bool) {
			return dataplane.Confirmed{Policies: n.Desired.Snapshot().Policies.Set, Mode: policy.Enforce, Started: c.now.Add(-time.Minute)}, true
		},
	})
	c.must(n.Restore())
	n.History.Flush(false)
	request := api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: isolation}}}
	_, _, err := n.Desired.Apply(c.t.Context(), request, func(*desired.Plan) error { return nil })
	c.must(err)
	c.alive[name] = n
}

// at sets the clock, and lets each node do its periodic work.
func (c *cluster) at(minutes int) *cluster {
	c.now = minute(minutes)
	for range 2 {
		for _, name := range slices.Sorted(maps.Keys(c.alive)) {
			c.alive[name].RemovedNodes.Round(c.t.Context(), time.Minute)
		}
	}
	return c
}

// run starts a pod, and returns the function that ends it.
func (c *cluster) run(name, app string, adopted bool) (end func()) {
	c.pods++
	n, id := c.alive[name], fmt.Sprint(app, "-", c.pods)
	n.Index.Upsert(identity.Workload{
		ID: id, Namespace: "shop", Name: id, Labels: identity.Labels{"app": app}, Service: identity.Service{Namespace: "shop", Name: app},
		Addrs: []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(c.pods)})}, Local: true, Adopted: adopted, Source: identity.SourceCNI, Since: c.now,
	})
	n.History.Confirm(id)
	return func() {
		n.Index.Withdraw(id, identity.SourceCNI)
		n.History.Confirm(id)
	}
}

// list lets a node learn from the Kubernetes API that a pod of db has run on another node since noon.
func (c *cluster) list(name, other string) {
	c.alive[name].Index.Upsert(identity.Workload{
		ID: "far", Namespace: "shop", Name: "far", Labels: identity.Labels{"app": "db"}, Service: identity.Service{Namespace: "shop", Name: "db"},
		Addrs: []netip.Addr{netip.MustParseAddr("198.51.100.1")}, Node: other, Source: identity.SourceKube, Since: noon,
	})
}

func (c *cluster) leave(name string) {
	c.alive[name].RemovedNodes.Stop(c.t.Context())
	delete(c.alive, name)
}

func (c *cluster) exposure(from, service string) past.Exposure {
	c.t.Helper()
	x, err := past.ExposureOf(c.t.Context(), c.alive[from].Query.Records, past.Selection{
		Since: noon, Until: c.now, Service: service, Known: []string{service}, Includes: func(s string) bool { return s == service },
	})
	c.must(err)
	return x
}

// reports compares the periods of a service, then its callers, then the gaps. Times are minutes after noon.
func (c *cluster) reports(from, service string, want ...string) {
	c.t.Helper()
	x := c.exposure(from, service)
	var got []string
	add := func(first, last time.Time, text string) {
		got = append(got, fmt.Sprintf("%.0f-%.0f %s", first.Sub(noon).Minutes(), last.Sub(noon).Minutes(), text))
	}
	for _, p := range x.Services[0].Periods {
		add(p.From, p.To, p.Status)
	}
	for _, caller := range x.Services[0].Callers {
		add(caller.First, caller.Last, fmt.Sprint(caller.Client, " x", caller.Count))
	}
	for _, g := range x.Gaps {
		add(g.Time, g.Last, g.Node+" "+g.Reason)
	}
	for _, m := range x.Missing {
		got = append(got, "no answer from "+m.Node)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s from %s:\n%s\nwant:\n%s", service, from, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
