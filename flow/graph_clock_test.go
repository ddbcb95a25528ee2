package flow

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// After the clock is corrected, edges have no future timestamps, their services are not ready
// early, and counting continues.
func TestClockJumps(t *testing.T) {
	for name, ahead := range map[string]time.Duration{"an hour back": time.Hour, "a day ahead, and right again": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			w, g := newFixture(t), NewGraph(Limits{})
			web, db := peerOf(w.pod("shop", "web", 1)), peerOf(w.pod("shop", "db", 1))
			see := func(at time.Time, late bool) Edge {
				r := Record{Time: at, Event: NewConnection, Direction: policy.Egress, Client: web.Addr, Server: db.Addr,
					Protocol: identity.TCP, Port: 5432, Verdict: policy.Allow, Count: 1000, Late: late}
				g.Observe(r, web, db, nil)
				return g.Edges()[0]
			}
			for i := range 5 {
				see(morning.Add(ahead+time.Duration(i)*useInterval), false)
			}
			started := map[identity.Service]bool{web.Workload.Service: true}
			if _, each := ProgressOf(g.Edges(), started, morning); each[0].Ready || each[1].Ready {
				t.Errorf("ready before it was watched: %+v", each)
			}
			g.SetBack(morning)
			if e := g.Edges()[0]; !e.First.Equal(morning) || !e.Last.Equal(morning) || !e.Clients.Items[0].At.Equal(morning) {
				t.Errorf("seen at another time than now: %+v", e)
			}
			now := morning.Add(5 * time.Minute)
			if e := see(now, true); e.Count() != 6000 || !e.Last.Equal(now) {
				t.Errorf("after a restart: %d connections, last %v", e.Count(), e.Last)
			}
			if _, each := ProgressOf(g.Edges(), started, now); !each[0].Since.Equal(morning) {
				t.Errorf("known since %v", each[0].Since)
			}
		})
	}
}
