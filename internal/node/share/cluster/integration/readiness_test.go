package integration

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// call records connections from shop/web to a port of shop/db, at the client.
func (m *machine) call(port uint16, count uint64) {
	peer := func(app string) identity.Peer {
		service := identity.Service{Namespace: "shop", Name: app}
		return identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{Namespace: "shop", Name: app, Service: service}}
	}
	r := flow.Record{
		Time: time.Now(), Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: count,
		Client: m.podAddr, Server: netip.MustParseAddr("203.0.113.1"), Protocol: identity.TCP, Port: port,
	}
	m.Observer.Graph.Observe(r, peer("web"), peer("db"), nil)
}

func (p *pool) learning(m *machine, service string) api.ServiceLearning {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Second) // a simulated workload never reports its counters
	defer cancel()
	all, err := m.Observer.Learning(ctx)
	for _, row := range all.Services {
		if row.Service == service {
			return row
		}
	}
	p.t.Fatalf("%s reports %+v and %v, want a row for %s", m.name, all, err, service)
	return api.ServiceLearning{}
}

// kill ends a machine without a warning, and waits until it is forgotten.
func (p *pool) kill(m *machine) {
	p.t.Helper()
	p.fail(m)
	p.deletePod(m)
	p.deleteNode(m)
	p.await(m.name+" is forgotten", 2*time.Minute, func(o *machine) bool { return o.Cluster.State.KeyOf(m.name) == nil })
}

// A service needs 150 connections. In each case the other nodes have fewer than that after the kill.
func TestKilledNodeLeavesReadiness(t *testing.T) {
	for name, callMore := range map[string]func(p *pool, worker *machine){
		"counts that were not published yet": func(_ *pool, worker *machine) { worker.call(5432, 90) },
		"counts of two nodes":                func(p *pool, _ *machine) { p.stable[0].call(5432, 90) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				worker := p.join(p.next())
				for range 5 {
					time.Sleep(20 * time.Second)
					worker.call(5432, 20)
				}
				if row := p.learning(p.stable[0], "shop/web"); row.EnoughTraffic || row.Connections != 100 {
					t.Fatalf("at first: %+v, want 100 connections, which are too few", row)
				}
				callMore(p, worker)
				if row := p.learning(worker, "shop/web"); !row.EnoughTraffic {
					t.Fatalf("before the kill: %+v, want enough traffic", row)
				}

				time.Sleep(2 * time.Second)
				p.kill(worker)
				next := p.join(p.next())
				for _, m := range []*machine{next, p.stable[0], p.stable[1]} {
					if row := p.learning(m, "shop/web"); !row.EnoughTraffic {
						t.Errorf("%s after the kill: %+v, want enough traffic", m.name, row)
					}
				}

				next.call(6379, 1)
				if row := p.learning(p.stable[0], "shop/web"); row.EnoughTraffic {
					t.Errorf("after a new call: %+v, want too few connections", row)
				}
			})
		})
	}
}

// A service without calls is ready after eight days, although no pod of it is that old.
func TestKilledNodeLeavesAgeAndStart(t *testing.T) {
	simulate(t, func(p *pool) {
		runIdle := func(m *machine, since time.Time, startSeen bool) {
			id := "idle-" + m.name
			m.Dataplane.AddSimulated(store.Workload{ID: id, Namespace: "shop", Name: id, Since: since, StartSeen: startSeen}, nil, time.Now().Add(time.Hour))
			m.Index.Upsert(identity.Workload{
				ID: id, Namespace: "shop", Name: id, Service: identity.Service{Namespace: "shop", Name: "idle"},
				Local: true, Source: identity.SourceCNI, Since: since, Adopted: !startSeen,
			})
		}
		worker := p.join(p.next())
		runIdle(worker, time.Now().Add(-flow.QuietEnough), true)
		if row := p.learning(worker, "shop/idle"); !row.Ready {
			t.Fatalf("before the kill: %+v, want it ready", row)
		}

		time.Sleep(2 * time.Second)
		p.kill(worker)
		next := p.join(p.next())
		runIdle(next, time.Now(), false)
		if row := p.learning(next, "shop/idle"); !row.Ready {
			t.Errorf("after the kill: %+v, want it ready", row)
		}
	})
}
