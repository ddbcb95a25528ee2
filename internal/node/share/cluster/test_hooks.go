package cluster

import "github.com/bulkhead-firewall/bulkhead/gossip"

// AdjustGossip sets a function that edits the configuration of gossip. Call it before Join.
func (c *Member) AdjustGossip(edit func(*gossip.Config)) { c.adjust = edit }

// Tracked returns the number of entries that the member keeps about other nodes, outside the gossip state.
func (c *Member) Tracked() int {
	c.absences.mu.Lock()
	n := len(c.absences.byNode)
	c.absences.mu.Unlock()

	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	return n + len(c.claims.list.Nodes()) + len(c.doubts.nodes()) + len(c.excludedNodes())
}
