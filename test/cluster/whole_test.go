package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// renamed returns a request that replaces all policies with n of the same meaning and new names. One isolates b and
// another admits a, so a part of the change would open b or close it.
func renamed(n, turn int) api.ApplyRequest {
	name := func(i int) string { return fmt.Sprintf("v%d-%d", turn, i) }
	policies := []string{Only(name(0), "b", "b"), Only(name(n-1), "b", "a")}
	for i := 1; i < n-1; i++ {
		policies = append(policies, Only(name(i), fmt.Sprint("s", i), "a"))
	}
	return api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: strings.Join(policies, "")}}, Prune: true}
}

// renames drives a series of such changes.
type renames struct {
	*Fixture
	t        *testing.T
	ctx      context.Context
	policies int
	turn     int
	first    map[string]uint64 // the generation of each node after the first change
}

func startRenames(t *testing.T, fixture *Fixture, policies int) *renames {
	r := &renames{Fixture: fixture, t: t, ctx: soon(t), policies: policies, first: map[string]uint64{}}
	r.write("n1")
	r.await(r.Names()...)
	for _, n := range r.Names() {
		must(t, denied(r.ctx, fixture, "shop/c1", r.Addr("shop/b"+n[1:], true)))
		status, err := r.API(n).Status(r.ctx)
		must(t, err)
		r.first[n] = status.Generation
	}
	return r
}

func (r *renames) write(node string) {
	r.t.Helper()
	r.turn++
	_, err := r.API(node).Apply(r.ctx, renamed(r.policies, r.turn))
	must(r.t, err)
}

// await waits until some nodes have the latest change.
func (r *renames) await(nodes ...string) {
	r.t.Helper()
	begin := time.Now()
	must(r.t, r.Holds(r.ctx, fmt.Sprintf("v%d-0", r.turn), true, nodes...))
	r.t.Logf("change %d reached %v after %v", r.turn, nodes, time.Since(begin).Round(time.Millisecond))
}

// watch sends allowed and denied calls to b on some nodes. The returned function ends them, and verifies them and that
// each generation of those nodes was a whole change.
func (r *renames) watch(nodes ...string) (verify func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	var strangers sync.WaitGroup
	var streams []*Stream
	var pairs [][2]string
	for _, n := range nodes {
		server := "shop/b" + n[1:]
		s, err := r.Stream("shop/a1", r.Addr(server, true), time.Minute)
		must(r.t, err)
		streams, pairs = append(streams, s), append(pairs, [2]string{"shop/a1", server})
		strangers.Go(func() {
			for ctx.Err() == nil {
				if r.Call("shop/c1", r.Addr(server, true), 25*time.Millisecond) == nil {
					r.t.Errorf("a denied call reached %s", server)
					return
				}
			}
		})
	}
	calls := keepBusy(r.Fixture, pairs)

	return func() {
		cancel()
		strangers.Wait()
		if made, lost := calls.stop(); len(lost) > 0 {
			r.t.Errorf("%d of %d allowed calls failed, first %s", len(lost), made, lost[0])
		}
		for i, n := range nodes {
			if err := streams[i].Stop(); err != nil {
				r.t.Error(err)
			}
			r.verifyPolicyHistory(n)
		}
	}
}

func (r *renames) verifyPolicyHistory(node string) {
	generations, err := r.API(node).History(r.ctx, 0)
	must(r.t, err)
	for _, g := range generations {
		if g.Number > r.first[node] && g.Created+g.Removed > 0 && (g.Created != r.policies || g.Removed != r.policies) {
			r.t.Errorf("%s, generation %d: got %d created and %d removed policies, want %d of each",
				node, g.Number, g.Created, g.Removed, r.policies)
		}
	}
}

// TestLargeChangeIsWhole renames 500 policies under traffic, while a fifth of the gossip packets is lost.
func TestLargeChangeIsWhole(t *testing.T) {
	r := startRenames(t, fiveNodes(t), 500)
	defer r.watch(r.Names()...)()
	must(t, r.Lose(lab.Gossip, 20, r.Names()...))
	for _, writer := range []string{"n1", "n3"} {
		r.write(writer)
		r.await(r.Names()...)
	}
}

// TestChangeIsWholeThroughFailures renames policies under traffic while daemons die and are partitioned.
func TestChangeIsWholeThroughFailures(t *testing.T) {
	r := startRenames(t, fiveNodes(t), 60)
	defer r.watch(r.Names()...)()

	// The writer dies as soon as it has stored the change.
	r.write("n2")
	must(t, r.KillDaemon("n2"))
	must(t, r.StartDaemon(r.ctx, "n2"))
	r.await(r.Names()...)

	// A receiver dies before it has stored its gossip state, and starts alone.
	r.write("n1")
	r.await("n3")
	must(t, r.KillDaemon("n3"))
	must(t, r.Cut(lab.Gossip, []string{"n3"}, nil))
	must(t, r.StartDaemon(r.ctx, "n3"))
	r.await(r.Names()...)

	// It misses two changes, and gets them from other members than their writer.
	r.write("n4")
	r.write("n4")
	r.await("n1", "n2", "n5")
	must(t, r.KillDaemon("n4"))
	must(t, r.Heal())
	r.await("n3")
	must(t, r.StartDaemon(r.ctx, "n4"))
}

// TestNodeReportsThatItIsBehind blocks the TCP port of a node, which then receives only the announcement of a large
// change. It keeps its policies and reports that. The emergency switch still reaches it.
func TestNodeReportsThatItIsBehind(t *testing.T) {
	r := startRenames(t, threeNodes(t), 60)
	awaitStatus := func(behind, switched bool) {
		t.Helper()
		must(t, Until(r.ctx, "the status of n3", func(ctx context.Context) (string, error) {
			s, err := r.API("n3").Status(ctx)
			warns := slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "this node is behind") })
			if warns != behind || (s.Emergency != nil) != switched {
				return fmt.Sprint(s.Warnings, s.Emergency), err
			}
			return "", err
		}))
	}
	must(t, r.Cut(lab.GossipTCP, []string{"n3"}, nil))

	r.write("n1")
	_, err := r.API("n1").Apply(r.ctx, api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	must(t, err)
	awaitStatus(true, true)
	_, err = r.API("n1").Apply(r.ctx, api.ApplyRequest{Do: api.DoLift})
	must(t, err)
	must(t, r.Holds(r.ctx, "v1-0", true, "n3"))

	must(t, r.Heal())
	awaitStatus(false, false)
	r.await("n3")
	r.verifyPolicyHistory("n3")
}
