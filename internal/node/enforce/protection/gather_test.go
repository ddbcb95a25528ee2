package protection

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// network has 500 nodes that answer in 10 ms, except for the first ones.
type network struct {
	hub    *fanout.Hub
	frozen atomic.Int32
}

func (n *network) Peers() (alive, down []string) {
	for i := range 500 {
		alive = append(alive, strconv.Itoa(i))
	}
	return alive, nil
}

func (n *network) Ask(ctx context.Context, node, what string, body []byte) ([]byte, error) {
	if i, _ := strconv.Atoi(node); i < int(n.frozen.Load()) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(10 * time.Millisecond)
	return n.hub.Handlers()[what](ctx, "self", body)
}

func TestFrozenNodesDelayOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := &network{hub: fanout.New("self", nil)}
		net.hub.Connect(net)
		s := New("self", nil, net.hub)
		s.Connect(func() state.Report { return state.Report{} })
		const answer = 80 * time.Millisecond // eight rounds of parallel calls
		for i, step := range []struct {
			frozen      int32
			pause, most time.Duration
		}{{0, 0, answer}, {1, 0, wait}, {1, 0, briefWait}, {0, 0, answer}, {40, 0, wait}, {40, 0, briefWait}, {40, silentFor, wait}, {0, 0, answer}} {
			net.frozen.Store(step.frozen)
			time.Sleep(step.pause)
			begin := time.Now()
			reports, missing := s.gather(t.Context(), func(string) bool { return true })
			if took := time.Since(begin); took != step.most || len(reports) != 501 || len(missing) != int(step.frozen) {
				t.Errorf("step %d: %d reports, %d missing, after %v; want %+v", i, len(reports), len(missing), took, step)
			}
		}
	})
}
