package cluster

import (
	"context"
	"crypto/ed25519"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

var errAlone = api.Errorf(api.NotFound, "this node is not in a cluster; set cluster in its configuration")

// ClusterForget removes a node permanently, or allows it to rejoin.
func (c *Member) ClusterForget(ctx context.Context, r api.ClusterForget) (api.ClusterForget, error) {
	if c == nil {
		return r, errAlone
	}
	var value []byte // the key of the forgotten node; nil allows it to rejoin
	change := api.AuditChange{Name: "node " + r.Node, Before: "member", After: "forgotten"}
	if r.Back {
		if _, gone := c.State.Get(gossip.ClassForget, r.Node); !gone {
			return r, api.Errorf(api.NotFound, "node %q is not forgotten", r.Node)
		}
		change.Before, change.After = change.After, change.Before
	} else {
		key, err := c.forgettable(r.Node)
		if err != nil {
			return r, err
		}
		value = key
	}
	rec, err := c.State.Draft(gossip.ClassForget, r.Node, value)
	if err == nil {
		e := c.audit.Entry(ctx, "cluster forget")
		e.Changes = []api.AuditChange{change}
		err = c.store.Commit(store.Change{Said: []gossip.Record{rec}, Audit: e})
	}
	if err != nil {
		return r, api.Errorf(api.Internal, "%v", err)
	}
	c.Publish([]gossip.Record{rec})
	c.forget(rec)
	return r, nil
}

// IsForgotten reports whether the cluster refuses a node. A Node object that is newer than the record belongs to another
// machine, whose key is not refused.
func (c *Member) IsForgotten(node string) bool {
	rec, gone := c.State.Get(gossip.ClassForget, node)
	return gone && !c.kubernetes.NodeCreated(node).After(rec.Time.Time())
}

// forgettable returns the key of a node. It fails if the node is unknown or alive.
func (c *Member) forgettable(node string) (ed25519.PublicKey, error) {
	if node == c.cfg.Node {
		return nil, api.Errorf(api.BadRequest, "this is node %s itself; run the command on another node", node)
	}
	if c.member(node).Status == gossip.Alive {
		return nil, api.Errorf(api.Conflict, "node %s is alive; stop its bulkheadd, "+
			"and wait until bulkhead cluster status shows it as dead or left. "+
			"If it is compromised, rotate the cluster's keys (bulkhead cluster keys)", node)
	}
	key := c.State.KeyOf(node)
	if key == nil {
		return nil, api.Errorf(api.NotFound, "node %q: not known here", node)
	}
	return key, nil
}

// forget deletes the state of a node that a record declares removed.
func (c *Member) forget(rec gossip.Record) {
	if rec.Value == nil || !c.State.KeyOf(rec.Key).Equal(ed25519.PublicKey(rec.Value)) {
		return // the node may rejoin, or the record is about another key
	}
	if rec.Key == c.cfg.Node {
		c.health.Warn("cluster forgotten", "the cluster has forgotten this node: its updates are rejected; "+
			"remove "+c.cfg.StateDir+"/node.key and start again to join as a new one")
		return
	}
	if c.member(rec.Key).Status == gossip.Alive { // a well-behaved node never forgets a live one
		reason := fmt.Sprintf("it tried to remove node %q, which is alive", rec.Key)
		c.clusterAlarm(gossip.Alarm{Node: rec.Node, Kind: gossip.AlarmRefused, What: reason})
		return
	}
	c.log.Info("node forgotten", "node", rec.Key, "by", rec.Node)
	c.Forget(rec.Key)
	c.applyChanges()
}
