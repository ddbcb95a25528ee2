package cluster

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// positionWait limits how long status waits for another node.
const positionWait = 2 * time.Second

// position is the replication state of a node.
type position struct {
	_          struct{} `cbor:",toarray"`
	Keys       string
	NodeStates map[string][]uint64 // the epoch and sequence number of the endpoints, by owner
	Generation uint64
}

func (c *Member) position() position {
	p := position{Keys: c.State.RegistersHash(), NodeStates: map[string][]uint64{}, Generation: c.desired.Snapshot().Generation}
	for _, h := range c.State.Heads() {
		if h.Kind == gossip.Endpoints {
			p.NodeStates[h.Owner] = []uint64{h.Version.Epoch, h.Version.Seq}
		}
	}
	return p
}

// onPosition returns the position of this node.
func (c *Member) onPosition(context.Context, string, rpc.Raw) (position, error) {
	return c.position(), nil
}

// aheadOf returns the number of changes that p has and another position lacks.
func (p *position) aheadOf(o *position) (n uint64) {
	for owner := range p.NodeStates {
		mine, valid := p.versionOf(owner)
		if !valid {
			continue
		}
		theirs, known := o.versionOf(owner)
		switch {
		case !known || mine.Epoch > theirs.Epoch:
			n += max(mine.Seq, 1) // a new epoch counts even without changes
		case mine.Epoch == theirs.Epoch && mine.Seq > theirs.Seq:
			n += mine.Seq - theirs.Seq
		}
	}
	return n
}

// versionOf returns the version of the endpoints of a node, or false if it is missing or malformed.
func (p *position) versionOf(owner string) (gossip.Version, bool) {
	pair := p.NodeStates[owner]
	if len(pair) != 2 {
		return gossip.Version{}, false
	}
	return gossip.Version{Epoch: pair[0], Seq: pair[1]}, true
}

// queryPositions fills in the replication state of live members.
func (c *Member) queryPositions(ctx context.Context, members []api.ClusterMember) {
	mine := c.position()
	rows := make([]*api.ClusterMember, len(members))
	for i := range members {
		rows[i] = &members[i]
	}
	fanout.Each(fanout.WithWait(ctx, positionWait), rows, func(ctx context.Context, m *api.ClusterMember) {
		switch {
		case m.Node == c.cfg.Node:
			m.Agrees = true
			m.Generation = mine.Generation
			m.Heard = c.now()
			return
		case m.State != string(gossip.Alive):
			return
		}
		theirs, err := c.calls.position.Ask(ctx, m.Node, nil)
		if err != nil {
			m.Error = fanout.Missing(m.Node, err).Reason
			return
		}
		m.Behind = mine.aheadOf(&theirs)
		m.Ahead = theirs.aheadOf(&mine)
		m.Agrees = theirs.Keys == mine.Keys
		m.Generation = theirs.Generation
	})
}
