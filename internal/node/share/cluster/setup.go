package cluster

import (
	"context"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// setupKey is the key prefix of the learned network setup of a service. Older versions ignore it.
const setupKey = "@setup "

// routineSetup publishes the network setup learned on this node until ctx ends, so that a pod that moves to another
// node raises no alert there.
func (c *Member) routineSetup(ctx context.Context) error {
	var published uint64
	return routine.Every(ctx, time.Second, func() {
		shared, version := c.setup.Shared(published)
		if shared == nil { // unchanged since that version
			return
		}
		entries := map[string][]byte{}
		for service, changes := range shared {
			entries[setupKey+service] = []byte(strings.Join(changes, "\n"))
		}
		_, err := c.replaceEntries(setupKey, entries)
		if err == nil {
			published = version
		}
		c.health.WarnIf("cluster setup", err != nil, "the network setup of services is not shared with other nodes: %v", err)
	})
}

// receiveSetup adds the network setup that another node has learned. It is kept when that node leaves.
func (c *Member) receiveSetup(owner, key string) {
	if value, exists := c.State.Entry(owner, gossip.Endpoints, key); exists {
		c.setup.Merge(strings.TrimPrefix(key, setupKey), strings.Split(string(value), "\n"))
	}
}
