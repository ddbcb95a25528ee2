package cluster

import (
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// PublishEarlier publishes a write that was made while the daemon was down. Call it before CatchUp, which applies it.
func (c *Member) PublishEarlier(rec gossip.Record) error {
	err := c.State.Put(rec)
	c.gossipJournal.write(c.State, true)
	c.push([]gossip.Record{rec})
	return err
}

// WorkloadsOf returns the number of workloads that a node has published, even if it has been down for long.
func (c *Member) WorkloadsOf(node string) (n int) {
	if c == nil {
		return 0
	}
	for _, e := range c.State.Entries(node, gossip.Endpoints) {
		if !reserved(e.Key) {
			n++
		}
	}
	return n
}
