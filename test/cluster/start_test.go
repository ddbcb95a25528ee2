package cluster

import (
	"testing"
	"time"
)

// starts is how often each start is tried.
const starts = 8

// TestStartContract starts containers that connect at their first moment to another node, where a policy
// admits them by their labels: with the wait, the server's node knows them by then, or the daemon says
// that it went on without.
func TestStartContract(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	with, adds := tooEarly(t, fixture)
	st, err := fixture.API("n1").ClusterStatus(ctx)
	must(t, err)
	t.Logf("with the wait: %d of %d too early, longest ADD %v; went on before all knew: %d", with, starts, adds, st.Counters.Unheard)
	if uint64(with) > st.Counters.Unheard {
		t.Errorf("%d first connections were dropped, and the daemon knows of %d starts that not all knew of", with, st.Counters.Unheard)
	}
}

// TestStartWithoutWait checks that with startWait 0s an ADD does not depend on other nodes. The new workload is
// denied until the server's node receives its identity, and allowed afterwards.
func TestStartWithoutWait(t *testing.T) {
	fixture := threeNodes(t)
	ctx := soon(t)
	server := fixture.Addr("shop/b3", true)
	must(t, fixture.Apply(ctx, "n1", Only("b", "b", "a")))
	must(t, fixture.Holds(ctx, "b", true, fixture.Names()...))
	must(t, fixture.Detach(ctx, "shop/a1"))
	must(t, fixture.Knows(ctx, "shop/a1", false, "n2", "n3"))
	must(t, fixture.Apply(ctx, "n3", Only("c", "c", "a"))) // returns once n3's rules reflect the removal
	must(t, fixture.StopDaemon("n3"))

	must(t, fixture.Attach(ctx, "shop/a1"))
	w, err := fixture.workload(ctx, "n1", "shop/a1")
	must(t, err)
	if w.Start != nil {
		t.Errorf("ADD waited for other nodes: %+v", *w.Start)
	}
	if conn, err := fixture.First("shop/a1", server); err == nil {
		conn.Close()
		t.Error("n3 allowed a workload whose identity it has not received")
	}
	must(t, fixture.StartDaemon(ctx, "n3"))
	must(t, allowed(ctx, fixture, "shop/a1", server))
}

// tooEarly counts the starts on n1 whose first packet to n3 was dropped.
func tooEarly(t *testing.T, fixture *Fixture) (early int, longest time.Duration) {
	t.Helper()
	ctx := soon(t)
	must(t, fixture.Apply(ctx, "n1", Only("b", "b", "a")))
	must(t, fixture.Holds(ctx, "b", true, fixture.Names()...))
	for i := range starts {
		add, taken, err := fixture.Start(ctx, "shop/a1", fixture.Addr("shop/b3", i%2 == 0))
		must(t, err)
		if longest = max(longest, add); !taken {
			early++
		}
	}
	return early, longest
}
