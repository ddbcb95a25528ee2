package cluster

import (
	"context"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// leaveWait limits how long leaving the cluster may take.
const leaveWait = 3 * time.Second

// ClusterLeave sets whether the node leaves the cluster when the daemon stops.
func (c *Member) ClusterLeave(ctx context.Context, r api.ClusterLeave) (api.ClusterLeave, error) {
	if c == nil {
		return r, errAlone
	}
	was := c.leaving.Swap(!r.Stay)
	c.health.WarnIf("cluster leave", !r.Stay, "this node will leave the cluster when bulkheadd is stopped (bulkhead cluster leave)")
	c.audit.Record(ctx, "cluster leave", api.AuditChange{
		Name:   "leave when bulkheadd stops",
		Before: strconv.FormatBool(was),
		After:  strconv.FormatBool(!r.Stay),
	})
	return api.ClusterLeave{Node: c.cfg.Node, Stay: r.Stay}, nil
}

// Stop stops gossip. Unless ClusterLeave was called it does not announce this, because the workloads keep
// running and other nodes must keep their identities.
func (c *Member) Stop() {
	if c == nil {
		return
	}
	if c.leaving.Load() && c.life.Err() == nil {
		c.OfferEdges(c.life)
	} else if c.life.Err() == nil {
		c.offerLedger()
	}
	c.gossipJournal.write(c.State, true) // earlier releases do not read the gossip journal
	c.cancel()
	c.tasks.Wait()
	if err := c.disconnect(); err != nil {
		c.log.Warn("cluster not left", "err", err)
	}
}

// disconnect ends the membership, and announces that if the node is leaving.
func (c *Member) disconnect() error {
	if !c.leaving.Load() {
		return c.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveWait)
	defer cancel()
	return c.Leave(ctx)
}
