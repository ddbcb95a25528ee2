package fanout

import (
	"context"
	"fmt"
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

		time.Sleep(maxReuse / 2)
		expect(Repeated(t.Context()), "a repeated request", 1)
		versions["node7"] = gossip.Version{Seq: 1}
		expect(Repeated(t.Context()), "after a node has published a change", 2)
		expect(Repeated(t.Context()), "the next one", 1)
		time.Sleep(maxReuse)
		expect(Repeated(t.Context()), "after all responses have expired", 1000)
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
