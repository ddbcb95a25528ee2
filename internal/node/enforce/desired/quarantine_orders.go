package desired

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Like a mode, a quarantine that a user sets comes from a command or from a Namespace, and every node knows it. Like the
// emergency switch, it waits neither for the change lock nor for the store, and is no generation.

// quarantineSyncWait limits the wait for the workloads, so that a slow one does not delay the next quarantine.
const quarantineSyncWait = 100 * time.Millisecond

// quarantines has the orders from which [state.State.Ordered] is computed.
type quarantines struct {
	changed chan struct{} // size 1: the workloads or the store may lack a change

	storing sync.Mutex // keeps older records from being written last

	mu         sync.Mutex
	commands   map[string]quarantineRecord        // by key; includes recent lifts
	namespaces map[string][]state.QuarantineOrder // by name
	unstored   bool
}

func (q *quarantines) init() {
	q.changed = make(chan struct{}, 1)
	q.commands = map[string]quarantineRecord{}
	q.namespaces = map[string][]state.QuarantineOrder{}
}

// OrderQuarantines sets or lifts quarantines on all nodes. signed is the document of the only order, or nil. It does not
// wait for the workloads. After an error, nothing is changed; a warning means that the orders are not stored.
func (st *State) OrderQuarantines(ctx context.Context, orders []state.QuarantineOrder, signed []byte) (warnings []string, err error) {
	records, err := st.publishQuarantines(orders, signed, st.audit.Entry(ctx, "").Who)
	if err != nil {
		return nil, err
	}
	if err := st.storeQuarantines(); err != nil {
		warnings = append(warnings, quarantinesNotStored(err))
	}
	st.auditQuarantines(ctx, records)
	return warnings, nil
}

func (st *State) publishQuarantines(orders []state.QuarantineOrder, signed []byte, who string) (records []quarantineRecord, err error) {
	q := &st.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()

	applying := map[string]bool{}
	for key, rec := range q.commands {
		if rec.order.AppliesAt(st.now()) {
			applying[key] = true
		}
	}
	for _, o := range orders {
		applying[o.Key()] = true
		if !o.Lift && len(applying) > state.MaxQuarantines {
			return nil, api.Errorf(api.BadRequest, "more than %d quarantines; lift some, or quarantine whole services", state.MaxQuarantines)
		}
		o.Who = who
		rec, err := st.draftQuarantineLocked(o, signed)
		if err != nil {
			return nil, err
		}
		records = append(records, rec)
	}
	st.putQuarantinesLocked(records)
	return records, nil
}

// EndAlertQuarantines lifts the quarantines of alerts that acknowledged selects.
func (st *State) EndAlertQuarantines(ctx context.Context, acknowledged func(state.QuarantineOrder) bool) {
	q := &st.quarantines
	q.mu.Lock()
	var lifts []quarantineRecord
	for _, rec := range q.commands {
		if rec.order.Alert != "" && rec.order.AppliesAt(st.now()) && !st.Signing.refuses() && acknowledged(rec.order) {
			lifts = append(lifts, rec.lifted(st.audit.Entry(ctx, "").Who))
		}
	}
	st.putQuarantinesLocked(lifts)
	q.mu.Unlock()

	if len(lifts) > 0 {
		st.FlushQuarantines()
		st.auditQuarantines(ctx, lifts)
	}
}

// putQuarantinesLocked makes the local writes of one author current, and sends them to the cluster.
func (st *State) putQuarantinesLocked(records []quarantineRecord) {
	if len(records) == 0 {
		return
	}
	st.adoptQuarantinesLocked(records)
	var writes []gossip.Record
	for _, rec := range records {
		writes = append(writes, rec.Record)
	}
	st.hooks.Replicator.Publish(writes)
}

// adoptQuarantinesLocked makes some records of one author current.
func (st *State) adoptQuarantinesLocked(records []quarantineRecord) {
	st.refreshQuarantinesLocked(store.DaemonAuthor) // an expiry is not that author's change
	for _, rec := range records {
		st.quarantines.commands[rec.Key] = rec
	}
	st.quarantines.unstored = true
	st.refreshQuarantinesLocked(records[0].order.Who)
}

func (st *State) auditQuarantines(ctx context.Context, records []quarantineRecord) {
	var changes []api.AuditChange
	for _, rec := range records {
		c := api.AuditChange{Name: "quarantine of " + rec.order.Kind + " " + rec.order.String(), After: "lifted"}
		if !rec.order.Lift {
			c.After = rec.order.Reason()
		}
		changes = append(changes, c)
	}
	st.audit.Record(ctx, "quarantine", changes...)
}

// SetNamespaceQuarantines follows the annotation of a Namespace. If that is invalid, its earlier quarantines stay.
func (st *State) SetNamespaceQuarantines(namespace, annotation string) {
	list, err := state.ParseQuarantines(namespace, annotation)
	st.health.WarnIf("quarantines of "+namespace, err != nil, "%v; correct or remove it", err)

	q := &st.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()
	before := q.namespaces[namespace]
	if err != nil || len(list)+len(before) == 0 {
		return
	}

	who := "" // an entry that another tool has removed leaves no author
	if i := slices.IndexFunc(list, func(o state.QuarantineOrder) bool { return !slices.Contains(before, o) }); i >= 0 {
		who = list[i].Who
	}
	st.refreshQuarantinesLocked(store.DaemonAuthor) // an expiry is not that author's change
	q.namespaces[namespace] = list
	if len(list) == 0 {
		delete(q.namespaces, namespace)
	}
	st.refreshQuarantinesLocked(who)
}

// QuarantineLifted reports whether a command has lifted the quarantines of a workload after a time, and whose it was.
func (st *State) QuarantineLifted(w *identity.Workload, after time.Time) (who string, lifted bool) {
	q := &st.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, rec := range q.commands {
		if rec.order.Lift && rec.order.Covers(w) && rec.order.Since.After(after) {
			return rec.order.Who, true
		}
	}
	return "", false
}

// refreshQuarantinesLocked publishes the orders that apply now, and forgets those that no response can have outlasted.
// who is the author of the difference.
func (st *State) refreshQuarantinesLocked(who string) {
	q, now := &st.quarantines, st.now()
	maps.DeleteFunc(q.commands, func(_ string, rec quarantineRecord) bool {
		earlier := now.Add(-config.MaxResponse)
		return !rec.order.AppliesAt(earlier) && rec.order.Since.Before(earlier)
	})

	list := slices.Concat(slices.Collect(maps.Values(q.namespaces))...)
	for _, rec := range q.commands {
		list = append(list, rec.order)
	}
	list = slices.DeleteFunc(list, func(o state.QuarantineOrder) bool { return !o.AppliesAt(now) })

	current := st.current.Load().Ordered
	next := current.Next(list)
	if next != current {
		st.swapQuarantines(who, func(s *Snapshot) { s.Ordered = next })
	}
	if next != current || q.unstored {
		routine.Wake(q.changed)
	}
}

// expireQuarantines ends those whose time is over. It also causes a failed write to be repeated.
func (st *State) expireQuarantines() {
	st.quarantines.mu.Lock()
	defer st.quarantines.mu.Unlock()
	st.refreshQuarantinesLocked(store.DaemonAuthor)
}

// routineQuarantines passes changed quarantines to the workloads and to the store until ctx ends.
func (st *State) routineQuarantines(ctx context.Context) error {
	for routine.Wait(ctx, st.quarantines.changed) {
		wait, cancel := context.WithTimeout(ctx, quarantineSyncWait)
		st.hooks.Dataplane.Sync(wait, "quarantine")
		cancel()
		st.FlushQuarantines()
	}
	return nil
}
