package fanout

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// network serves every node with the handlers of one hub. A node's name determines its behavior.
type network struct {
	hub           *Hub
	alive         []string
	running, most atomic.Int32
}

func (n *network) Peers() (alive, down []string) { return n.alive, []string{"down"} }

func (n *network) Ask(ctx context.Context, node, what string, body []byte) ([]byte, error) {
	running := n.running.Add(1)
	defer n.running.Add(-1)
	if running > rpc.Parallel {
		n.most.Store(running)
	}
	switch node {
	case "old":
		return nil, gossip.ErrUnknownQuestion
	case "garbled":
		return []byte("{"), nil
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(time.Millisecond)
	return n.hub.Handlers()[what](ctx, "self", body)
}

func repeat(_ context.Context, n int) (string, error) {
	if n < 0 {
		return "", api.Errorf(api.BadRequest, "negative")
	}
	return strings.Repeat("x", n), nil
}

func TestGather(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := &network{hub: New("self", nil), alive: []string{"old", "garbled", "silent"}}
		for i := range 500 {
			net.alive = append(net.alive, fmt.Sprint("node", i))
		}
		net.hub.Connect(net)
		call, sum, begin := Register(net.hub, "repeat", repeat), 0, time.Now()
		got, err := call.Gather(t.Context(), api.AllNodes, 2, func(_ string, text string) { sum += len(text) })
		if err != nil || sum != 1002 || got.Answered != 501 || !slices.Equal(got.Gaps(), []string{"down", "garbled", "old", "silent"}) {
			t.Fatalf("sum %d from %+v, %v", sum, got, err)
		}
		if !strings.Contains(got.Missing[2].Reason, "older version") || time.Since(begin) != Deadline || net.most.Load() > 0 {
			t.Errorf("%+v after %v, with %d requests at a time", got.Missing, time.Since(begin), net.most.Load())
		}
		if _, err := call.On(t.Context(), "node1", -1); !api.HasCode(err, api.BadRequest) {
			t.Errorf("the error of a node lost its code: %v", err)
		}
		for node, want := range map[string]string{"down": "node down did not answer", "sylent": `did you mean "silent"`, "node1": "limit"} {
			if _, err := call.On(t.Context(), node, rpc.MaxResponse); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", node, err, want)
			}
		}
	})
}

func TestKubernetesNodesThatAreNotMembers(t *testing.T) {
	index := identity.NewIndex("self")
	index.SetNodes(map[string]identity.NodeInfo{"self": {}, "busy": {}, "idle": {}, "windows": {Labels: identity.Labels{"kubernetes.io/os": "windows"}}})
	index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db", Service: identity.Service{Namespace: "shop", Name: "db"}, Node: "busy",
		Addrs: []netip.Addr{netip.MustParseAddr("10.88.0.2")}, Source: identity.SourceKube})
	got, err := Register(New("self", index), "repeat", repeat).Gather(t.Context(), api.AllNodes, 1, func(string, string) {})
	if err != nil || got.Answered != 1 || len(got.Missing) != 2 || !slices.Equal(got.Gaps(), []string{"busy"}) {
		t.Errorf("%+v, %v; want busy and idle missing, and only busy as a gap", got, err)
	}
}
