package fanout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

func hubAmong(others int) *Hub {
	net := &network{hub: New("self", nil)}
	for i := range others {
		net.alive = append(net.alive, fmt.Sprint("node", i))
	}
	net.hub.Connect(net)
	return net.hub
}

func TestReuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := hubAmong(999)
		versions := map[string]gossip.Version{}
		hub.ConnectGossip(func(node string) gossip.Version { return versions[node] })
		var served atomic.Int32
		call := Reusing(Register(hub, "count", func(context.Context, struct{}) (int32, error) { return served.Add(1), nil }))
		expect := func(ctx context.Context, name string, want int32) {
			t.Helper()
			coverage, err := call.Gather(ctx, api.AllNodes, struct{}{}, func(string, int32) {})
			if got := served.Swap(0); got != want || coverage.Answered != 1000 {
				t.Errorf("%s: %d requests for %d responses, %v; want %d for 1000", name, got, coverage.Answered, err, want)
			}
			time.Sleep(time.Second)
		}

		expect(t.Context(), "a plain request", 1000)
		expect(t.Context(), "another one", 1000)
		command := api.WithReportsSince(t.Context(), time.Now())
		expect(command, "the first request of a command", 1000)
		expect(command, "its second", 1)
		expect(WithFresh(command, map[string]bool{"node7": true}), "one that needs a node", 2)

		time.Sleep(24 * time.Hour)
		expect(command, "a repeated request", 1)
		versions["node7"] = gossip.Version{Seq: 1}
		expect(Asking(command, func(string) bool { return false }), "one that asks no other node", 1)
		expect(command, "after a node has published a change", 2)
		expect(command, "the next one", 1)
		expect(api.WithReportsSince(t.Context(), time.Now().Add(-time.Minute)), "after all other responses have expired", 999)
	})
}

type incomplete bool

func (i incomplete) HasProblems() bool { return bool(i) }

func TestLimitsOfReuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub, ctx := hubAmong(2), api.WithReportsSince(t.Context(), time.Now())
		var recent Recent[incomplete]
		asked := map[string]int{}
		get := func(ctx context.Context, node string) error {
			_, err := recent.Get(ctx, hub, node, func() (incomplete, error) { asked[node]++; return node == "node1", nil })
			return err
		}
		if err := get(Asking(ctx, func(string) bool { return false }), "node0"); err == nil {
			t.Error("a node that was never asked counts as having responded")
		}

		for range 3 {
			_ = errors.Join(get(ctx, "node0"), get(ctx, "node1"), get(ctx, "removed"))
			time.Sleep(2 * time.Minute)
		}
		if want := map[string]int{"node0": 1, "node1": 3, "removed": 3}; !maps.Equal(asked, want) {
			t.Errorf("got the requests %v, want %v", asked, want)
		}
	})
}

func TestWaitingForItsTurnMakesNoNodeLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := Register(hubAmong(999), "slow", func(ctx context.Context, _ struct{}) (int, error) {
			time.Sleep(500 * time.Millisecond)
			return 0, ctx.Err()
		})
		got, err := call.Gather(WithWait(t.Context(), 2*time.Second), api.AllNodes, struct{}{}, func(string, int) {})
		if got.Answered != 1000 {
			t.Errorf("%d of 1000 nodes answered, %v", got.Answered, err)
		}
	})
}
