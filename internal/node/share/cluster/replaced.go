package cluster

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// A reinstalled machine has a new key under its old name, which the cluster rejects. In Kubernetes each member admits
// it on two facts that no other member can write:
//
//   - The Node object describes another machine than the one that the old key has published, or the chart had excluded
//     the node, so that the cleanup has deleted its key. New pods prove nothing: every upgrade replaces them.
//   - The new key answers at an address in the status of that Node.

const (
	// machineKey is the reserved key under which a member publishes its machine, as its Node object describes it.
	machineKey = "@machine"
	// alarmDelay is how long an alarm about a key waits for those facts.
	alarmDelay = 10 * time.Second
	// doubtLife is how long the facts are checked after an alarm, which gossip repeats every minute. It is also how long
	// messages with the former key are excused after a replacement.
	doubtLife = time.Minute
	// readmitWait limits how long one address may take to answer.
	readmitWait = 2 * time.Second
	// maxDoubts limits the nodes whose key is in doubt, and maxHeldAlarms the alarms that wait for each. Further alarms
	// are raised immediately.
	maxDoubts, maxHeldAlarms = 1024, 1024
)

// doubts has the nodes for which a message with another key has arrived.
type doubts struct {
	mu     sync.Mutex
	byNode map[string]*doubt
}

type doubt struct {
	held     []gossip.Alarm
	since    time.Time // when the first of held arrived
	last     time.Time // of the latest alarm or replacement
	replaced time.Time // zero unless the node was readmitted
}

// hold delays an alarm, and reports whether there was room for it.
func (ds *doubts) hold(a gossip.Alarm, now time.Time) bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := ds.byNode[a.Owner]
	if d == nil && len(ds.byNode) < maxDoubts {
		d = &doubt{}
		ds.byNode[a.Owner] = d
	}
	if d == nil || len(d.held) == maxHeldAlarms {
		return false
	}
	d.last = now
	if now.Sub(d.replaced) < doubtLife { // other members still forward what the former machine has signed
		return true
	}
	if len(d.held) == 0 {
		d.since = now
	}
	d.held = append(d.held, a)
	return true
}

func (ds *doubts) nodes() []string {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return slices.Collect(maps.Keys(ds.byNode))
}

// settle records whether a node was readmitted, and returns its alarms that are due.
func (ds *doubts) settle(node string, readmitted bool, now time.Time) (due []gossip.Alarm) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	switch d := ds.byNode[node]; {
	case readmitted:
		*d = doubt{last: now, replaced: now}
	case len(d.held) > 0 && now.Sub(d.since) >= alarmDelay:
		due, d.held = d.held, nil
	case now.Sub(d.last) > doubtLife:
		delete(ds.byNode, node)
	}
	return due
}

// WasReplaced reports whether a node was admitted with a new machine in the last minute.
func (c *Member) WasReplaced(node string) bool {
	if c == nil {
		return false
	}
	c.doubts.mu.Lock()
	defer c.doubts.mu.Unlock()
	d := c.doubts.byNode[node]
	return d != nil && c.now().Sub(d.replaced) < doubtLife
}

// StateSince returns when a member began with an empty state, by its own clock. A restart adds only a fraction of a
// second. It is zero until that state has arrived.
func (c *Member) StateSince(node string) time.Time {
	epoch := c.State.Version(node, gossip.Endpoints).Epoch
	if epoch == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(epoch))
}

// onAlarm handles misbehavior that package gossip reports. In Kubernetes, another key waits for [Member.routineReplaced].
func (c *Member) onAlarm(a gossip.Alarm) {
	// Other members announce the predecessor of a new machine until they miss it. They decide which key is right.
	isAboutSelf := a.Kind == gossip.AlarmImpostor && a.Node == c.cfg.Node
	if isAboutSelf && c.kubernetes != nil && c.now().Sub(c.joined) < doubtLife {
		return
	}
	if a.Owner == "" || c.kubernetes == nil || !c.doubts.hold(a, c.now()) {
		c.clusterAlarm(a)
	}
}

// routineReplaced admits the new machines of known nodes, and raises the alarms about all other keys, until ctx ends.
func (c *Member) routineReplaced(ctx context.Context) error {
	return routine.Every(ctx, followEvery, func() {
		for _, node := range c.doubts.nodes() {
			readmitted := c.isReplaced(node) && c.readmit(ctx, node)
			for _, a := range c.doubts.settle(node, readmitted, c.now()) {
				c.alerts.Send(c.keyAlert(a))
			}
		}
	})
}

// keyAlert returns the alert about a key that Kubernetes does not vouch for. A machine that has only lost its state has one.
func (c *Member) keyAlert(alarm gossip.Alarm) alert.Alert {
	a := c.alertOf(alarm)
	a.Advice = fmt.Sprintf("if node %q has lost Bulkhead's state directory, reboot it so that it rejoins, and acknowledge this alert; "+
		"otherwise %s", alarm.Owner, a.Advice)
	return a
}

// publishMachine publishes the machine of this node if that has changed.
func (c *Member) publishMachine() {
	machine := c.kubernetes.MachineOf(c.cfg.Node)
	if published, _ := c.State.Entry(c.cfg.Node, gossip.Endpoints, machineKey); machine == "" || machine == string(published) {
		return
	}
	_, err := c.State.Write(gossip.Endpoints, gossip.Entry{Key: machineKey, Value: []byte(machine)})
	c.health.WarnIf("cluster machine", err != nil, "cannot share this node's machine ID with other nodes: %v", err)
	c.gossipJournal.markDirty()
}

// isReplaced reports whether Kubernetes shows that the pinned key of a node may have ended with its machine.
func (c *Member) isReplaced(node string) bool {
	machine := c.kubernetes.MachineOf(node)
	if machine == "" || c.State.KeyOf(node) == nil {
		return false
	}
	// The member can still seem alive, because a new machine answers the probes for its name and address.
	if published, exists := c.State.Entry(node, gossip.Endpoints, machineKey); exists && string(published) != machine {
		return true
	}

	m := c.member(node)
	if m.Status == gossip.Alive {
		return false
	}
	if c.kubernetes.NodeCreated(node).After(c.absences.since(node, m.Since, c.now())) { // earlier releases publish no machine
		return true
	}
	return slices.Contains(c.excludedNodes(), node) && c.nodesWithoutDaemon()[node] == ""
}

// readmit pins the key that answers at an address of a Node, and reports whether that is a new one.
func (c *Member) readmit(ctx context.Context, node string) bool {
	for _, addr := range c.index.View().Nodes[node].Addrs {
		askCtx, cancel := context.WithTimeout(ctx, readmitWait)
		err := c.Readmit(askCtx, node, netip.AddrPortFrom(addr, c.settings.Bind.Port()))
		cancel()
		if err != nil {
			c.log.Debug("a replaced node was not admitted", "node", node, "err", err)
			continue
		}
		c.audit.Record(ctx, "cluster forget", api.AuditChange{Name: "node " + node, Before: "member", After: "replaced by a new machine"})
		c.log.Info("a node was replaced or reinstalled: the key of the old machine is forgotten", "node", node)
		return true
	}
	return false
}

func (c *Member) excludedNodes() []string {
	if list := c.excluded.Load(); list != nil {
		return *list
	}
	return nil
}

// noteExcluded records the absent members that the chart excludes, until they are alive again. The list is stored,
// because the chart upgrade that includes a node again also restarts this daemon. It modifies absent.
func (c *Member) noteExcluded(absent []string) {
	noDaemon := sync.OnceValue(c.nodesWithoutDaemon)
	before := c.excludedNodes()
	isIncluded := func(node string) bool { return !slices.Contains(before, node) && noDaemon()[node] == "" }
	list := slices.DeleteFunc(absent, isIncluded)
	if slices.Equal(list, before) {
		return
	}
	c.excluded.Store(&list)
	if err := store.PutValue(c.store, store.ExcludedNodes, list); err != nil {
		c.log.Warn("excluded nodes not stored", "err", err)
	}
	c.log.Info("the members that the chart excludes have changed", "count", len(list))
}
