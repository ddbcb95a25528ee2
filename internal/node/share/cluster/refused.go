package cluster

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// refuse records why a record cannot be applied here, or clears that if err is nil.
func (c *Member) refuse(rec gossip.Record, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.refused, rec.ID())
		return
	}
	c.refused[rec.ID()] = refusedRecord{rec.Node, rec.Time, err}
}

// refusedRecord is a replicated key that this node cannot apply.
type refusedRecord struct {
	node string
	time gossip.Timestamp
	err  error
}

// reportRefused lists rejected records in the status and raises one alert for each.
func (c *Member) reportRefused() {
	c.mu.Lock()
	var errs []error
	var fresh []refusedRecord
	for _, id := range slices.SortedFunc(maps.Keys(c.refused), desired.CompareIDs) {
		r := c.refused[id]
		errs = append(errs, fmt.Errorf("cluster: %s of node %s: %w", id.Class, r.node, r.err))
		if c.alerted[id] != r.time {
			c.alerted[id] = r.time
			fresh = append(fresh, r)
		}
	}
	maps.DeleteFunc(c.alerted, func(id gossip.ID, _ gossip.Timestamp) bool { _, still := c.refused[id]; return !still })
	c.health.SetErrors(complaintsCluster, errs) // under the lock, so that the latest list wins
	c.mu.Unlock()
	for _, r := range fresh {
		c.alerts.Send(c.refusal(r))
	}
}

// complaintsCluster is the status key of rejected records.
const complaintsCluster = "cluster"

// refusal returns the alert for a rejected record.
func (c *Member) refusal(r refusedRecord) alert.Alert {
	now := c.now()
	return alert.Alert{
		Kind: alert.Cluster, Severity: alert.Medium, Verdict: policy.Alert, Time: now, First: now, Last: now, Count: 1, Node: c.cfg.Node,
		Client: alert.Party{Service: "node"},
		Reason: fmt.Sprintf("a change from node %s is not active here: %v", r.node, r.err),
		Advice: "run the same version of bulkheadd on all nodes, and see bulkhead cluster status",
	}
}

// checkTrust warns while other nodes have a different trust configuration, because their state cannot converge.
func (c *Member) checkTrust(members []gossip.Member) {
	mine := hex.EncodeToString(c.desired.Signing.Hash())
	var differ []string
	for _, m := range members {
		if m.Node != c.cfg.Node && m.Status == gossip.Alive && m.Trust != mine {
			differ = append(differ, m.Node)
		}
	}
	text := ""
	if len(differ) > 0 {
		text = fmt.Sprintf("%s a different cluster.trust or cluster.unsigned than this one (%s): make them the same everywhere",
			count.Of(len(differ), "node has", "nodes have"), differ[0])
	}
	c.health.Warn("cluster trust", text)
}

// clusterAlarm raises an alert for a misbehaving member.
func (c *Member) clusterAlarm(a gossip.Alarm) {
	c.alerts.Send(alert.Misconduct{Time: c.now(), Other: a.Node, What: a.What, Count: uint64(a.More) + 1,
		Mistaken: a.Kind == gossip.AlarmNameClash || a.Kind == gossip.AlarmImpostor || a.Kind == gossip.AlarmFull}.Alert(c.cfg.Node))
}
