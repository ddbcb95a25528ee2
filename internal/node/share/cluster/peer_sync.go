package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// syncRequest asks a node to apply the workloads of the sender up to a version.
type syncRequest struct {
	_       struct{} `cbor:",toarray"`
	Message []byte   // the latest changes, see gossip.State.Latest; empty: wait for the broadcast
	Epoch   uint64
	Seq     uint64
	Wait    uint64 // milliseconds
}

// syncPoll is the interval at which the receiver checks whether that version has arrived.
const syncPoll = 10 * time.Millisecond

// onPeerSync replies when the workloads of the sender are known here and the local rules reflect them.
func (c *Member) onPeerSync(ctx context.Context, from string, q syncRequest) (rpc.Raw, error) {
	ctx, cancel := context.WithTimeout(ctx, min(startFollow, time.Duration(q.Wait)*time.Millisecond))
	defer cancel()
	if len(q.Message) > 0 {
		// The message has its owner's signature, so the sender does not matter.
		if _, err := c.State.Receive(from, q.Message); err != nil {
			return nil, err
		}
	}
	want := gossip.Version{Epoch: q.Epoch, Seq: q.Seq}
	for c.State.Version(from, gossip.Endpoints).Before(want) {
		if !routine.Sleep(ctx, syncPoll) {
			return nil, errors.New("not received yet")
		}
	}
	c.applyChanges()
	synced := c.dataplane.SyncOwnRules(ctx, "cluster: "+from+" starts")
	if all := c.dataplane.Count(); synced < all {
		return nil, fmt.Errorf("active in %d of %d workloads", synced, all)
	}
	return nil, nil
}
