package flow

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A daemon reviews only after news, and the two ends of a connection report in either order.
func TestEveryChangeOfHoldsIsNews(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	services := []string{"adservice", "frontend", "paymentservice"}
	ports := []uint16{50051, 9555, 8080, 22, 40000}
	for run := range 20 {
		h := newHabitual(t)
		before, _ := Holds(h.graph.Edges(), h.view)
		for range 50 {
			end := []policy.Direction{policy.Egress, policy.Ingress}[random.IntN(2)]
			client, server := services[random.IntN(len(services))], services[random.IntN(len(services))]
			port, isClosed := ports[random.IntN(len(ports))], end == policy.Ingress && random.IntN(4) == 0

			news := h.graph.News()
			h.report(end, client, random.IntN(2), h.peers[server][0], port, isClosed)
			after, _ := Holds(h.graph.Edges(), h.view)
			if !maps.Equal(before, after) && h.graph.News() == news {
				t.Fatalf("run %d: the %v record of %s → %s:%d changed the holds without news", run, end, client, server, port)
			}
			before = after
		}
	}
}
