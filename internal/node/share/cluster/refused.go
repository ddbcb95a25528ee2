package cluster

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// refusals has the replicated keys that this node cannot apply.
type refusals struct {
	reporter

	mu      sync.Mutex
	records map[gossip.ID]refusedRecord
	listed  map[gossip.ID]gossip.Timestamp // the writes that the status already lists
}

func newRefusals(r reporter) *refusals {
	return &refusals{reporter: r, records: map[gossip.ID]refusedRecord{}, listed: map[gossip.ID]gossip.Timestamp{}}
}

// note records why a record cannot be applied here, or clears that if err is nil.
func (rs *refusals) note(rec gossip.Record, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if err == nil {
		delete(rs.records, rec.ID())
		return
	}
	rs.records[rec.ID()] = refusedRecord{rec.Node, rec.Time, err}
}

// waiting returns the keys to apply again with some records: if these replace an unparsable policy, all such policies
// and the keys that wait for them.
func (rs *refusals) waiting(records []gossip.Record) (ids []gossip.ID) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	unparsable := func(id gossip.ID) bool { return errors.As(rs.records[id].err, new(desired.Unparsable)) }
	if !slices.ContainsFunc(records, func(rec gossip.Record) bool { return unparsable(rec.ID()) }) {
		return nil
	}
	for id, r := range rs.records {
		if unparsable(id) || errors.As(r.err, new(desired.Withheld)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// refusedRecord is a replicated key that this node cannot apply.
type refusedRecord struct {
	node string
	time gossip.Timestamp
	err  error
}

// report lists rejected records in the status and raises one alert for each.
func (rs *refusals) report() {
	for _, r := range rs.updateStatus() {
		rs.alerts.Send(rs.alertFor(r))
	}
}

// updateStatus lists the rejected records in the status, and returns those that are new there.
func (rs *refusals) updateStatus() (fresh []refusedRecord) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	var errs []error
	withheld := 0
	for _, id := range slices.SortedFunc(maps.Keys(rs.records), desired.CompareIDs) {
		r := rs.records[id]
		if errors.As(r.err, new(desired.Withheld)) { // the policy that it waits for has the error and the alert
			rs.listed[id] = r.time
			withheld++
			continue
		}
		errs = append(errs, fmt.Errorf("cluster: %s of node %s: %w", id.Class, r.node, r.err))
		if rs.listed[id] != r.time {
			rs.listed[id] = r.time
			fresh = append(fresh, r)
		}
	}
	for id := range rs.listed {
		if _, refused := rs.records[id]; !refused {
			delete(rs.listed, id)
		}
	}
	if withheld > 0 {
		errs = append(errs, fmt.Errorf("cluster: %s with a policy that this node cannot read; upgrade bulkheadd, or undo that change",
			count.Of(withheld, "policy or mode waits", "policies or modes wait")))
	}
	rs.health.SetErrors(refusalsKey, errs) // under the lock, so that the latest list wins
	return fresh
}

// reason returns why a write was rejected. It returns nil until the status lists the write, because the writer may look
// there as soon as it knows.
func (rs *refusals) reason(id gossip.ID, written gossip.Timestamp) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.records[id]; r.time == written && rs.listed[id] == written {
		return r.err
	}
	return nil
}

// rows describes the rejected records for the status of the cluster.
func (rs *refusals) rows() (out []string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, id := range slices.SortedFunc(maps.Keys(rs.records), desired.CompareIDs) {
		r := rs.records[id]
		out = append(out, fmt.Sprintf("%s of node %s: %v", id.Key, r.node, r.err))
	}
	return out
}

// refusalsKey is the status key of rejected records.
const refusalsKey = "cluster"

// alertFor returns the alert for a rejected record.
func (rs *refusals) alertFor(r refusedRecord) alert.Alert {
	remedy, see := "run the same version of bulkheadd on all nodes", "bulkhead cluster status"
	if errors.As(r.err, new(desired.JoinConflict)) {
		remedy, see = "rename one project if the hosts run different applications", "bulkhead cluster merge --help"
	}

	now := rs.now()
	return alert.Alert{
		Kind:     alert.Cluster,
		Severity: alert.Medium,
		Verdict:  policy.Alert,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     rs.node,
		Client:   alert.Party{Service: "node"},
		Reason:   fmt.Sprintf("a change from node %s is not active here: %v", r.node, r.err),
		Advice:   remedy + "; see " + see,
		Details:  &alert.Details{Advice: []advice.Advice{advice.Inspecting(see)}},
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
