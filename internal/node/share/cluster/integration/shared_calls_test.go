package integration

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// Two nodes make the same call, so one publishes only its counts. Both are killed together.
func TestRepeatedCallOutlastsItsNodes(t *testing.T) {
	simulate(t, func(p *pool) {
		first, second := p.join(p.next()), p.join(p.next())
		first.call(5432, 10)
		p.learning(p.stable[0], "shop/web")
		time.Sleep(20 * time.Second)
		used := first.Observer.Graph.Edges()[0]
		used.Last, used.AtClient.Allowed = time.Now(), 500
		second.Observer.Graph.Import([]flow.Edge{used})

		if row := p.learning(p.stable[0], "shop/web"); row.Connections != 510 {
			t.Errorf("%d connections, want 510", row.Connections)
		}
		if _, described := second.Cluster.State.Entry(second.name, gossip.Edges, used.ID()); described {
			t.Error("both nodes describe the call")
		}

		time.Sleep(2 * time.Second)
		p.fail(second)
		p.kill(first)
		p.deletePod(second)
		p.deleteNode(second)
		p.await("both are forgotten", 2*time.Minute, func(m *machine) bool { return m.Cluster.State.KeyOf(second.name) == nil })
		next := p.join(p.next())
		p.learning(next, "shop/web")
		for _, m := range p.running {
			if e, _ := m.Observer.AllEdges().Edge(used.Key); e.Count() != 500 || !e.Last.Equal(used.Last) || len(e.Clients.Items) != 1 {
				t.Errorf("%s has %d connections of %v until %v, want 500 of one client until %v", m.name, e.Count(), e.Clients, e.Last, used.Last)
			}
		}
	})
}
