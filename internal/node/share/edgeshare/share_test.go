package edgeshare

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

var began = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// cluster has nodes with real gossip states. It is also their [Rules].
type cluster struct {
	t         *testing.T
	now       time.Time
	nodes     []*node
	forgotten time.Time // edges that were last used before it are not accepted
	checked   int       // the calls of Accepts: one for each decoded edge
}

type node struct {
	*Own
	state *gossip.State
}

func (c *cluster) Accepts(e *flow.Edge) bool { c.checked++; return !e.Last.Before(c.forgotten) }
func (c *cluster) ArchiveVersion() uint64    { return uint64(c.forgotten.Unix()) }

func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{t: t, now: began}
	for i := range size {
		name := fmt.Sprint("n", i)
		n := &node{Own: c.start(name), state: gossip.NewState(gossip.StateConfig{
			Node: name, Key: ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32d", i)), Now: time.Now, Broadcast: func(string, []byte, []byte) {},
		})}
		c.write(n, Marker())
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (c *cluster) start(name string) *Own {
	return NewOwn(name, NewIndex(name, c, slog.New(slog.DiscardHandler)))
}

func (c *cluster) check(err error) {
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) write(n *node, entries ...gossip.Entry) bool {
	changed, err := n.state.Write(gossip.Edges, entries...)
	c.check(err)
	return changed
}

func (c *cluster) publish(n *node) bool {
	n.index.Sync(n.state)
	entries, _ := n.Take(c.now)
	return c.write(n, entries...)
}

func (c *cluster) fetch(to, from *node) {
	c.check(to.state.Pin(from.node, from.state.KeyOf(from.node)))
	messages, err := from.state.Receive(to.node, to.state.Request(from.node, gossip.Edges))
	c.check(err)
	for _, m := range messages {
		_, err := to.state.Receive(from.node, m)
		c.check(err)
	}
}

// round lets all nodes publish concurrently, and reports whether one did.
func (c *cluster) round() (changed bool) {
	for _, n := range c.nodes {
		changed = c.publish(n) || changed
	}
	for _, to := range c.nodes {
		for _, from := range c.nodes {
			c.fetch(to, from)
		}
	}
	return changed
}

func (c *cluster) settle() {
	c.t.Helper()
	for rounds, quiet := 0, 0; quiet < 3; rounds++ {
		if quiet++; c.round() {
			quiet = 0
		}
		if rounds > 20 {
			c.t.Fatal("the nodes keep publishing")
		}
		c.now = c.now.Add(WithdrawDelay)
	}
}

func (c *cluster) describers(k flow.Key) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool {
		_, describes := n.state.Entry(n.node, gossip.Edges, k.ID())
		return !describes
	})
}

// sees returns an edge as the commands of a node do: its own copy together with those of the others.
func (n *node) sees(k flow.Key) flow.Edge {
	n.index.Sync(n.state)
	g := flow.NewGraph(flow.Limits{})
	if s := n.shared[k.ID()]; s != nil {
		g.Restore([]flow.Edge{s.edge})
	}
	g.Restore(n.index.Edges())
	e, _ := g.Edge(k)
	return e
}

func one[T listed[T]](value T) flow.Earliest[T] {
	return flow.Earliest[T]{Items: []flow.Seen[T]{{What: value, At: began}}}
}

var webToAPI = flow.Key{
	Client: flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}},
	Server: flow.End{Name: "api.example.com"}, Protocol: identity.TCP, Port: 443,
}

// replica returns the edge of one pod of shop/web.
func replica(i int) flow.Edge {
	last := began.Add(time.Hour + time.Duration(i))
	return flow.Edge{
		Key: webToAPI, First: began, Last: last, AtClient: flow.Tally{Allowed: 100, Heard: last.UnixNano()},
		Clients: one(flow.Member{Namespace: "shop", Name: fmt.Sprint("web-", i)}), Addrs: one(netip.MustParseAddr("203.0.113.1")),
	}
}

// withReplicas returns a settled cluster with one replica on each node.
func withReplicas(t *testing.T, size int) *cluster {
	c := newCluster(t, size)
	for i, n := range c.nodes {
		n.Queue([]flow.Edge{replica(i)}, nil)
	}
	c.settle()
	return c
}

// expect checks the number of descriptions, and that every node has the whole edge.
func (c *cluster) expect(descriptions int, count uint64, clients int) {
	c.t.Helper()
	if got := len(c.describers(webToAPI)); got != descriptions {
		c.t.Errorf("%d descriptions, want %d", got, descriptions)
	}
	for _, n := range c.nodes {
		if e := n.sees(webToAPI); e.Count() != count || namedCount(e.Clients) != clients || len(e.Addrs.Items) != 1 {
			c.t.Errorf("%s sees %d connections of %v to %v, want %d of %d clients to one address", n.node, e.Count(), e.Clients, e.Addrs, count, clients)
		}
	}
}

func (c *cluster) withRow() (int, *node) {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return len(n.blocks.numbers) > 0 })
	return i, c.nodes[i]
}

func TestCallIsDescribedOnce(t *testing.T) {
	withReplicas(t, 3).expect(1, 300, 3)
	withReplicas(t, 12).expect(1, 1200, 5)
}

func TestRefreshPublishesTheLastCalls(t *testing.T) {
	c := withReplicas(t, 3)
	i, n := c.withRow()
	e := replica(i)
	e.AtClient.Allowed++
	e.Last = e.Last.Add(time.Second)
	n.Queue([]flow.Edge{e}, nil)
	c.now = c.now.Add(Refresh)
	c.round()

	c.expect(1, 301, 3)
	if got := c.describers(webToAPI)[0].sees(webToAPI).Last; !got.Equal(e.Last) {
		t.Errorf("last use %v, want %v", got, e.Last)
	}
}

// The counters are read between the sixth and the last connection, which doubles nothing.
func TestLastCallOfAYoungEdgeIsPublished(t *testing.T) {
	c, e := newCluster(t, 2), replica(0)
	e.Last = e.First
	for _, count := range []uint64{6, 7} {
		e.AtClient.Allowed = count
		c.nodes[0].Queue([]flow.Edge{e}, nil)
		c.round()
	}
	c.now = c.now.Add(time.Minute / 2)
	c.round()
	c.expect(1, 7, 1)
}

func TestDescriptionIsReplaced(t *testing.T) {
	for name, end := range map[string]func(c *cluster, describer *node){
		"its edge is removed": func(_ *cluster, describer *node) { describer.Queue(nil, []flow.Key{webToAPI}) },
		"its node is forgotten": func(c *cluster, describer *node) {
			c.nodes = slices.DeleteFunc(c.nodes, func(n *node) bool { return n == describer })
			for _, n := range c.nodes {
				n.state.Forget(describer.node)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := withReplicas(t, 4)
			end(c, c.describers(webToAPI)[0])
			c.settle()
			c.expect(1, 300, 3)
		})
	}
}

// The other nodes are down, so they do not withdraw what was forgotten.
func TestForgottenEdgesCountForNothing(t *testing.T) {
	c := withReplicas(t, 4)
	i, n := c.withRow()
	e := replica(i)
	e.Last = e.Last.Add(time.Hour)
	n.Queue([]flow.Edge{e}, nil)
	c.round()
	c.expect(1, 400, 4)

	c.nodes, c.forgotten = []*node{n}, e.Last
	c.settle()
	c.expect(1, 100, 1)

	c.forgotten = began // an import revokes it
	c.settle()
	c.expect(0, 400, 4)
}

func TestEarlierReleaseGetsDescriptions(t *testing.T) {
	c := withReplicas(t, 4)
	c.write(c.nodes[0], gossip.Entry{Key: markerKey}) // an earlier release withdraws the entries that it does not know
	c.settle()
	c.expect(4, 400, 4)

	c.write(c.nodes[0], Marker())
	c.settle()
	c.expect(1, 400, 4)
}

func TestRestartPublishesOnlyDifferences(t *testing.T) {
	c := withReplicas(t, 4)
	restart := func(n *node, edges ...flow.Edge) {
		n.Own = c.start(n.node)
		n.Restore(n.state.Entries(n.node, gossip.Edges), edges)
	}
	for i, n := range c.nodes {
		if restart(n, replica(i)); c.publish(n) {
			t.Errorf("%s published an unchanged edge", n.node)
		}
	}
	for _, n := range c.nodes {
		restart(n)
		c.publish(n)
		if left := n.state.Entries(n.node, gossip.Edges); !reflect.DeepEqual(left, []gossip.Entry{Marker()}) {
			t.Errorf("%s without edges publishes %v", n.node, left)
		}
	}
}

// A new field of an edge must be in a row, among the details, or a reason for a description.
func TestEveryFieldIsShared(t *testing.T) {
	later := began.Add(2 * time.Hour)
	news := reflect.ValueOf(flow.Edge{
		First: began.Add(-1), Last: later, Early: true, Adopted: true, InContainer: true, Activity: 7, Waiver: flow.BySwitch,
		AtServer: flow.Tally{Allowed: 6, Denied: 5, WouldDeny: 4, Waived: 3, Unanswered: 2, Bytes: 1},
		Servers:  one(flow.Member{Name: "api-1"}), Names: one(flow.DNSName("cdn.example.com")), Times: flow.Occasions{1},
		VIPs: one(flow.Dialled{Name: "shop/api", Key: identity.VIPKey{Addr: netip.MustParseAddr("10.96.0.9"), Protocol: identity.TCP, Port: 443}}),
		Held: "it is suspicious", Decision: flow.Decision{At: later}, PodAddrAt: later, Acknowledged: later, Labelled: true,
		Process: flow.Process{Command: "curl"}, Application: flow.Application{Name: "TLS"},
	})
	for _, field := range reflect.VisibleFields(news.Type()) {
		// The other tests vary these. HeldForWaiver follows from Held.
		if field.Index[0] == 0 || slices.Contains([]string{"AtClient", "Clients", "Addrs", "HeldForWaiver"}, field.Name) {
			continue
		}
		c := withReplicas(t, 2)
		describer, want := c.describers(webToAPI)[0], news.FieldByIndex(field.Index)
		i, n := c.withRow()
		e := replica(i)
		reflect.ValueOf(&e).Elem().FieldByIndex(field.Index).Set(want)
		n.Queue([]flow.Edge{e}, nil)
		c.now = c.now.Add(Refresh)
		c.settle()

		got := reflect.ValueOf(describer.sees(webToAPI)).FieldByIndex(field.Index)
		if want.IsZero() || !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Errorf("%s: got %v, want %v, which must not be zero", field.Name, got, want)
		}
	}
}

// Nodes decide with outdated copies of each other's state. In the end, each has what publishing everything would give.
func TestAnyOrderConverges(t *testing.T) {
	for seed := range uint64(20) {
		c, random := newCluster(t, 4), rand.New(rand.NewPCG(seed, 0))
		local := map[int]flow.Edge{}
		for range 150 {
			i := random.IntN(len(c.nodes))
			switch n := c.nodes[i]; random.IntN(12) {
			case 0:
				delete(local, i)
				n.Queue(nil, []flow.Key{webToAPI})
			case 1, 2:
				e, before := replica(i), local[i]
				e.Addrs = one(netip.AddrFrom4([4]byte{203, 0, 113, byte(random.IntN(3))}))
				addTo(&e, &before)
				local[i] = e
				n.Queue([]flow.Edge{e}, nil)
			case 3, 4, 5, 6:
				c.now = c.now.Add(WithdrawDelay / 2)
				c.publish(n)
			default:
				c.fetch(n, c.nodes[random.IntN(len(c.nodes))])
			}
		}
		c.now = c.now.Add(Refresh)
		c.settle()

		var want flow.Edge
		for _, e := range local {
			addTo(&want, &e)
		}
		for _, n := range c.nodes {
			got := n.sees(webToAPI)
			if got.AtClient != want.AtClient || !reflect.DeepEqual(got.Addrs, want.Addrs) || exceeds(want.Clients, got.Clients) {
				t.Fatalf("seed %d: %s sees\n%#v, want\n%#v", seed, n.node, got, want)
			}
		}
	}
}

func manyCalls(i, count int) (out []flow.Edge) {
	for port := range count {
		out = append(out, replica(i))
		out[port].Port = uint16(1000 + port)
	}
	return out
}

func TestOnlyChangedCallsAreDecoded(t *testing.T) {
	c := newCluster(t, 4)
	for i, n := range c.nodes {
		n.Queue(manyCalls(i, 100), nil)
	}
	c.settle()
	c.nodes[0].sees(webToAPI)

	c.checked = 0
	c.nodes[1].Queue([]flow.Edge{replica(1)}, nil)
	c.round()
	if e := c.nodes[0].sees(webToAPI); e.Count() != 100 || c.checked != 1 {
		t.Errorf("%d connections after decoding %d edges, want 100 after one", e.Count(), c.checked)
	}
}

func TestRowsUpToTheLimit(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[0].Queue(manyCalls(0, maxSharedEdges), nil)
	c.round()
	n := c.nodes[1]
	n.Queue(manyCalls(0, maxSharedEdges+1), nil)
	n.index.Sync(n.state)
	entries, overflow := n.Take(c.now)
	c.write(n, entries...)

	published := n.state.Entries(n.node, gossip.Edges)
	edges := n.index.Decode(published)
	if len(published) != maxBlocks+1 || len(edges) != maxSharedEdges || len(overflow) != 1 {
		t.Fatalf("%d entries with %d edges, and %d left over", len(published), len(edges), len(overflow))
	}
	if want := manyCalls(0, 1)[0]; !reflect.DeepEqual(edges[0], want) {
		t.Errorf("the archive would get\n%#v, want\n%#v", edges[0], want)
	}
}

func TestInvalidEntriesAreSkipped(t *testing.T) {
	c, e := newCluster(t, 2), replica(0)
	unknownKind := e
	unknownKind.Server.Kind = 99
	description, err := flow.EncodeEdge(e)
	c.check(err)
	c.write(c.nodes[0],
		gossip.Entry{Key: blockKey(0), Value: []byte("not compressed")},
		gossip.Entry{Key: blockKey(1), Value: encodeBlock([]*flow.Edge{&unknownKind})},
		gossip.Entry{Key: blockKey(2), Value: encodeBlock(slices.Repeat([]*flow.Edge{&e}, blockRows+1))},
		gossip.Entry{Key: blockKey(maxBlocks), Value: encodeBlock([]*flow.Edge{&e})},
		gossip.Entry{Key: "another ID", Value: description},
		gossip.Entry{Key: e.ID(), Value: []byte("{")})
	c.settle()
	if got := c.nodes[1].index.Edges(); len(got) > 0 {
		t.Errorf("accepted %v", got)
	}

	c.nodes[1].Queue([]flow.Edge{e}, nil)
	c.settle()
	c.expect(2, 100, 1)
}
