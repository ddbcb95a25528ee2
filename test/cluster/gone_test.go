package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestGone kills the daemon of n3, whose containers run on: for cluster.grace they are who they were, then
// nobody's, and who they were again when the daemon is back. A node that is forgotten stays so, whoever
// is restarted and whatever it says itself, until it is let back.
func TestGone(t *testing.T) {
	fixture := threeNodes(t)
	ctx := soon(t)
	server := fixture.Addr("shop/b1", true)
	must(t, fixture.Apply(ctx, "n2", Only("b", "b", "a")))
	must(t, fixture.Holds(ctx, "b", true, fixture.Names()...))
	must(t, allowed(ctx, fixture, "shop/a3", server))

	lastAlive := time.Now()
	must(t, fixture.KillDaemon("n3"))
	// The time of cluster.grace starts after the last moment at which n1 did not consider n3 dead. Load can only make the measured
	// interval longer.
	must(t, Until(ctx, "n1 considers n3 dead", func(ctx context.Context) (string, error) {
		asked := time.Now()
		st, err := fixture.API("n1").ClusterStatus(ctx)
		if err != nil || slices.ContainsFunc(st.Members, func(m api.ClusterMember) bool { return m.Node == "n3" && m.State == "dead" }) {
			return "", err
		}
		lastAlive = asked
		return "not yet", nil
	}))
	if conn, err := fixture.First("shop/a3", server); err == nil {
		conn.Close()
	} else if time.Since(lastAlive) < shortClusterGrace {
		t.Errorf("shop/a3 was denied during the grace period: %v", err)
	}
	must(t, fixture.Knows(ctx, "shop/a3", false, "n1"))
	if kept := time.Since(lastAlive); kept < shortClusterGrace {
		t.Errorf("shop/a3 lost its identity %v after its node failed; want at least the grace of %v", kept, shortClusterGrace)
	}
	must(t, denied(ctx, fixture, "shop/a3", server))
	must(t, denied(ctx, fixture, "shop/a3", fixture.Addr("shop/b2", false)))
	must(t, allowed(ctx, fixture, "shop/a2", server))
	must(t, fixture.StartDaemon(ctx, "n3"))
	must(t, allowed(ctx, fixture, "shop/a3", server))

	must(t, fixture.StopDaemon("n3"))
	must(t, fixture.Sees(ctx, "n2", []string{"n3"}, "dead"))
	_, err := fixture.API("n2").ClusterForget(ctx, api.ClusterForget{Node: "n3"})
	must(t, err)
	must(t, fixture.Knows(ctx, "shop/a3", false, "n1", "n2"))
	must(t, denied(ctx, fixture, "shop/a3", server))
	must(t, fixture.KillDaemon("n1"))
	must(t, fixture.StartDaemon(ctx, "n1"))
	must(t, fixture.StartDaemon(ctx, "n3"))
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, n := range []string{"n1", "n2"} {
			if _, err := fixture.workload(ctx, n, "shop/a3"); err == nil {
				t.Fatalf("%s knows a container of n3, which was forgotten", n)
			}
		}
	}
	must(t, denied(ctx, fixture, "shop/a3", server))
	_, err = fixture.API("n1").ClusterForget(ctx, api.ClusterForget{Node: "n3", Back: true})
	must(t, err)
	must(t, allowed(ctx, fixture, "shop/a3", server))
	must(t, fixture.AwaitAgreement(ctx))
}
