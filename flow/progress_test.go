package flow

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
)

// use is an edge with its true usage, which the estimate does not know.
type use struct {
	Edge
	rate  float64   // connections per second
	start bool      // used only when its client starts
	times []float64 // times of its first uses, in seconds
}

// landscape returns a random service graph with steady edges, rare edges of all frequencies, and
// edges that are used only at startup. All clients are observed from their start, except for late
// ones, which restart at lateStart.
func landscape(r *rand.Rand) (uses []*use, lateStart float64) {
	services := 15 + r.IntN(60)
	name := func(i int) End {
		return End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: fmt.Sprintf("s%d", i)}}
	}
	if r.IntN(5) == 0 {
		lateStart = 600 + 7200*r.Float64()
	}
	exp := func(low, high float64) float64 { return math.Pow(10, low+(high-low)*r.Float64()) }
	for i := range services {
		for j := range 3 + r.IntN(12) {
			u := &use{rate: exp(-2, 0)}
			u.Key = Key{Client: name(i), Server: name((i + 1 + j) % services), Protocol: identity.TCP, Port: uint16(8000 + j)}
			if kind := r.IntN(10); j > 0 && kind < 5 {
				u.rate = exp(-5, -2)
			} else if j > 0 && kind < 6 {
				u.start, u.rate = true, exp(-5, -4)
			}
			began := 0.0
			if i == 0 && u.start {
				began = lateStart
			}
			at := began + 5*r.Float64()
			if !u.start {
				at = r.ExpFloat64() / u.rate
			}
			for range maxRareUses + 1 {
				u.times = append(u.times, at)
				at += useInterval.Seconds() + r.ExpFloat64()/u.rate
			}
			// The first start of a late client is not observed.
			u.Early = (i > 0 || lateStart == 0) && (u.start || u.times[0] < startupPeriod.Seconds())
			uses = append(uses, u)
		}
	}
	return uses, lateStart
}

// at returns the edges that a Graph holds after the given time, and the share of all traffic that
// uses them.
func at(uses []*use, seconds float64) (edges []Edge, known float64) {
	var all float64
	for _, u := range uses {
		all += u.rate
		e := u.Edge
		for _, t := range u.times {
			if t <= seconds {
				e.Times.note(morning.Add(time.Duration(t * float64(time.Second))))
			}
		}
		if len(e.Times) == 0 {
			continue
		}
		known += u.rate
		e.First = morning.Add(time.Duration(u.times[0] * float64(time.Second)))
		if e.AtClient.Allowed = uint64(len(e.Times)); len(e.Times) > maxRareUses && !u.start {
			e.AtClient.Allowed = max(maxRareUses+1, uint64(u.rate*seconds))
		}
		edges = append(edges, e)
	}
	return edges, known / all
}

// TestReady checks on random graphs that learning is not ready before 99% of the traffic uses known
// edges and every client's start was observed. It may take at most 1.5 times as long as with
// knowledge of the true graph.
func TestReady(t *testing.T) {
	const graphs = 50
	logs := 0.0
	for seed := range uint64(graphs) {
		started := map[identity.Service]bool{}
		uses, lateStart := landscape(rand.New(rand.NewPCG(seed, 1)))
		var oracle float64
		for s := 30.0; ; s *= 1.03 {
			if s > 1e7 {
				t.Fatalf("graph %d: never ready", seed)
			}
			edges, known := at(uses, s)
			if oracle == 0 && known >= 1-threshold.MaxUnseen && s >= lateStart {
				oracle = s
			}
			for _, e := range edges {
				started[e.Client.Service] = s >= lateStart || e.Client.Service.Name != "s0"
			}
			all, _ := ProgressOf(edges, started, morning.Add(time.Duration(s*float64(time.Second))))
			if !all.Ready {
				continue
			}
			if oracle == 0 {
				t.Errorf("graph %d: ready after %.0f s, with %.2f %% of the traffic known", seed, s, 100*known)
				oracle = s
			}
			logs += math.Log(s / oracle)
			break
		}
	}
	ratio := math.Exp(logs / graphs)
	t.Logf("ready after %.2f times the time of an oracle", ratio)
	if ratio > 1.5 {
		t.Errorf("ready after %.2f times the time of an oracle, want at most 1.5", ratio)
	}
}

// A resolver is ready once it has received enough queries. Denied connections do not count as
// edges.
func TestProgressOfResolver(t *testing.T) {
	end := func(name string) End {
		return End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: name}}
	}
	dns := Edge{Key: Key{Client: end("web"), Server: end("dns"), Protocol: identity.UDP, Port: 53}, First: morning, Early: true, AtClient: Tally{Allowed: 500}}
	for i := range maxRareUses + 1 {
		dns.Times.note(morning.Add(time.Duration(i) * time.Minute))
	}
	scan := Edge{Key: Key{Client: end("web"), Server: end("dns"), Protocol: identity.TCP, Port: 22}, First: morning.Add(time.Hour), AtClient: Tally{Denied: 3}}
	_, each := ProgressOf([]Edge{dns, scan}, nil, morning.Add(2*time.Hour))
	if p := each[0]; p.Edges != 1 || p.Calls != 500 || !p.Ready || !p.LastNew.Equal(morning) {
		t.Errorf("the resolver: %+v", p)
	}
	if p := each[1]; p.Edges != 1 || p.Calls != 0 || p.Ready {
		t.Errorf("who asks it: %+v", p)
	}
}

// TestProgressWithOpenConnections checks a service whose only edge is one long-lived connection to
// itself.
func TestProgressWithOpenConnections(t *testing.T) {
	for _, tt := range []struct {
		name     string
		adopted  bool
		after    time.Duration
		activity uint64 // 0 if the connection was closed
		ready    bool
	}{
		{"a busy pool", false, 2 * time.Minute, 500, true},
		{"a busy pool, just started", false, 40 * time.Second, 500, false},
		{"a busy pool whose start was not observed", true, time.Hour, 500, false},
		{"idle for minutes", false, 10 * time.Minute, 3, false},
		{"idle for hours", false, 3 * time.Hour, 3, true},
		{"closed hours ago", false, 3 * time.Hour, 0, false},
		{"nothing new for more than a week", false, 9 * 24 * time.Hour, 0, true},
	} {
		w := newFixture(t)
		client, server := peerOf(w.pod("shop", "db", 1)), peerOf(w.pod("shop", "db", 2))
		client.Workload.Since, client.Workload.Adopted = morning, tt.adopted
		w.call(client, server, identity.TCP, 5432)
		if sample := w.log[0]; tt.activity > 0 {
			sample.record.Time, sample.record.Activity = morning.Add(tt.after), tt.activity
			w.log = append(w.log, sample, sample)
		}
		_, each := ProgressOf(replay(t, w.log, Limits{}).Edges(), nil, morning.Add(tt.after))
		if len(each) != 1 || each[0].Ready != tt.ready || each[0].Calls != 1 || each[0].StartSeen == tt.adopted {
			t.Errorf("%s: %+v, want ready %v after one connection", tt.name, each, tt.ready)
		}
	}
}

// The server's node knows a client on another node from its Pod object, which does not show whether the start was observed.
func TestStartOfPodObjectIsNotSeen(t *testing.T) {
	for source, want := range map[identity.Source]bool{identity.SourceCNI: true, identity.SourceKube: false} {
		w := newFixture(t)
		client, server := peerOf(w.pod("shop", "db", 1)), peerOf(w.pod("shop", "db", 2))
		client.Workload.Since = morning.Add(-15 * time.Second)
		client.Workload.Source = source
		w.call(client, server, identity.TCP, 5432)

		_, each := ProgressOf(replay(t, w.log, Limits{}).Edges(), nil, morning.Add(time.Hour))
		if len(each) != 1 || each[0].StartSeen != want {
			t.Errorf("source %v: %+v, want StartSeen %t", source, each, want)
		}
	}
}

// A job is ready after three runs with the same edges. Its server is not ready if its start was not
// observed, although it calls nothing.
func TestProgressOfJob(t *testing.T) {
	w := newFixture(t)
	db := w.pod("shop", "db", 1)
	for run, want := range []bool{false, false, true} {
		w.now = w.now.Add(time.Hour)
		job := w.pod("shop", "backup", run)
		job.Since = w.now
		w.call(peerOf(job), peerOf(db), identity.TCP, 5432)
		_, each := ProgressOf(replay(t, w.log, Limits{}).Edges(), map[identity.Service]bool{db.Service: false}, w.now)
		if each[0].Ready != want || each[1].StartSeen {
			t.Errorf("after %d runs: %+v", run+1, each)
		}
	}
}

func TestNewNodeAddsNoEdge(t *testing.T) {
	scraper := End{Kind: identity.Pod, Service: identity.Service{Namespace: "ops", Name: "scraper"}}
	scrape := func(node string, first time.Time, count uint64) Edge {
		e := Edge{First: first, Last: first, AtClient: Tally{Allowed: count}}
		e.Key = Key{Client: scraper, Server: End{Kind: identity.Network, Name: "node:" + node}, Protocol: identity.TCP, Port: 9100}
		return e
	}
	now := morning.Add(time.Hour)
	edges := []Edge{scrape("old", morning, 200), scrape("new", now, 1)}
	edges[0].Times, edges[1].Times = Occasions{1, 2, 3, 4}, Occasions{5}
	if _, each := ProgressOf(edges, nil, now); len(each) != 1 || !each[0].EnoughTraffic || each[0].Calls != 201 || !each[0].LastNew.Equal(morning) {
		t.Errorf("got %+v, want enough traffic from 201 calls, and no new edge", each)
	}
}
