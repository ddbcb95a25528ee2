// Package unprotected reports protection that has ended without a command of Bulkhead. It compares each service with its
// last known protection, so it does not need to know the cause.
//
// The comparison uses the state that every node has, and asks no other node. In Kubernetes one node watches all services,
// and the ledger passes its records to the next one. Hosts may have different files, so each watches its own workloads.
// Rules that differ from that state have their own alerts.
//
//   - parts.go defines protection, record.go has the last known one, and track.go follows the changes of the state;
//   - stopped.go follows the services that have no running workload;
//   - groups.go decides what is expected of each pod of a service whose pods differ, and regroup.go updates that;
//   - journal.go recognizes the commands of the kubectl plugin, which reach a daemon like the writes of any other tool;
//   - findings.go decides which differences are reported, episodes.go groups them into alerts, and text.go words those;
//   - remedies.go chooses the commands that an alert suggests, and remedies_text.go explains them;
//   - undo.go finds the changes whose undo restores a loss, and rewind.go decides whether they can still be undone;
//   - undo_scope.go decides which edits of such a change may be reverted;
//   - bystanders.go finds all pods that those undos concern, and undo_order.go orders the undos so that no call breaks;
//   - newcomers.go finds the new services that an undo could cut off;
//   - untried.go keeps the advice from enforcing policies that were edited with the loss, or after it, and
//     comparison.go compares them;
//   - missed_edits.go detects edits that no daemon has seen;
//   - labels.go records where the labels of pods come from, and relabel.go finds the commands that restore them;
//   - reads.go keeps what the others have read from the Kubernetes API.
package unprotected

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

const (
	checkEvery = 5 * time.Second
	// recheckEvery replaces it while nothing changes and nothing is lacking.
	recheckEvery = time.Hour
	// maxQueued limits the changes that wait. Beyond it, they are joined with the last one.
	maxQueued = 64
)

// Watcher is the component.
type Watcher struct {
	env     env.Env
	desired *desired.State
	hooks   Hooks
	private *ledger.Ledger // stores the table on a node without a cluster; otherwise nil
	table   *ledger.Table[record]

	mu     sync.Mutex
	queue  []change
	queued chan struct{} // size 1
	serial uint64        // of the last change

	// The remaining fields belong to Check.
	owner   string // the node whose workloads it watches; empty for all
	records map[subject]record
	version uint64       // of the table, when records was equal to it
	checked time.Time    // the last comparison with a current state; zero if there was none since it began to watch
	settled *state.State // the last state in which nothing was lacking
	lapses  map[subject]*lapse
	sent    map[string]string // the essence of each open alert that this daemon has sent, by episode
	reads   reads

	lastCause time.Time // of any lapse
	recent    []change  // within sameCause; oldest first
	unsettled map[subject]unsettled

	edits editTracker

	warnings int // the number of those in status
}

// Hooks are the calls into the components that have the alerts and the Kubernetes API.
type Hooks struct {
	// Alerts returns the retained alerts of all nodes that have a kind.
	Alerts func(alert.Kind) []alert.Alert
	// CloseAlert acknowledges an alert.
	CloseAlert func(id string)
	// Synced reports whether the objects of the Kubernetes API are current, and Mirrored has returned for all their changes.
	// It is called only if there is such an API, as are the following hooks.
	Synced func() bool
	// Terminating reports whether the pod of a workload is being deleted.
	Terminating func(*identity.Workload) bool
	// Changes returns the changes of objects as the plugin gets them.
	Changes func(context.Context) api.ObjectHistory
	// Controllers returns the Deployments and StatefulSets of a namespace.
	Controllers func(ctx context.Context, namespace string) ([]state.Controller, error)
	// WithManagers returns the current version of a policy, with its managed fields.
	WithManagers func(context.Context, *gitops.Object) (*gitops.Object, error)
	// Journal returns the plugin's entries in a namespace.
	Journal func(ctx context.Context, namespace string) ([]policyhistory.Entry, error)
}

// change is one step of the desired state.
type change struct {
	before, after *state.State
	namespaces    []string        // that it concerns; nil for all
	declared      bool            // by a command
	isLate        bool            // it was found at the start, when the states had no workloads
	followed      map[string]bool // the namespaces in which this daemon had missed no edit by then; nil for all
	cause
}

// cause describes a change that no command is known to have made.
type cause struct {
	serial uint64 // identifies the change
	at     time.Time
	who    string
	taken  parts                // from the subject of a lapse
	active parts                // of that subject until then, unless their loss had been reported
	from   []*identity.Workload // of that subject, with the labels that they had then
	edits                       // empty outside the Kubernetes API
}

// New creates the Watcher. Call Connect before using it.
func New(e env.Env, desired *desired.State) *Watcher {
	w := &Watcher{env: e, desired: desired, queued: make(chan struct{}, 1), lapses: map[subject]*lapse{}, sent: map[string]string{}}
	w.unsettled = map[subject]unsettled{}
	shared := e.Ledger
	if shared == nil {
		w.private = ledger.New(e.Store, e.Hub, e.Log, e.Now)
		shared = w.private
	}
	w.table = ledger.Register(shared, "protection", recordRules)
	w.edits.table = ledger.Register(shared, "policies", lastSeenRules)
	return w
}

// Connect sets the hooks.
func (w *Watcher) Connect(hooks Hooks) { w.hooks = hooks }

// Restore loads the records of a node without a cluster.
func (w *Watcher) Restore() { w.private.Restore() }

// PlanApplied follows a change of policies or modes. All but those of files and of Kubernetes come from a command.
func (w *Watcher) PlanApplied(p *desired.Plan) {
	switch p.Cause {
	case store.SourceKubernetes: // see Mirrored
	case desired.CauseFiles:
		w.enqueue(changeOf(p), w.causeInFiles())
	default:
		c := changeOf(p)
		c.declared = true
		w.enqueue(c, cause{})
	}
}

// FilesLoaded follows the edits in policyDir that were made while no daemon ran.
func (w *Watcher) FilesLoaded(before, after *state.State) {
	w.enqueue(change{before: before, after: after, isLate: true}, w.causeInFiles())
}

func (w *Watcher) causeInFiles() cause { return cause{who: "a change in " + w.env.Config.PolicyDir} }

// Mirrored follows a change in the Kubernetes API.
func (w *Watcher) Mirrored(p *desired.Plan, recorded api.RecordedChange) {
	c := changeOf(p)
	c.namespaces = slices.Clone(p.Relabeled)
	for _, x := range p.Diff {
		c.namespaces = append(c.namespaces, x.Namespace)
	}
	if slices.Contains(c.namespaces, "") {
		c.namespaces = nil
	}
	why := cause{who: recorded.Who}
	why.policies, why.modes = p.ObjectEdits()
	w.enqueue(c, why)
}

// Quarantined follows a change of quarantines. Only a command and an expiry have an author.
func (w *Watcher) Quarantined(who string, before, after *state.State) {
	if before.Ordered != after.Ordered {
		view := w.env.Index.View()
		w.enqueue(change{before: before.At(view), after: after.At(view), declared: who != ""}, cause{})
	}
}

func changeOf(p *desired.Plan) change {
	return change{before: p.Base().With(p.Before, p.ModesBefore), after: p.Base().With(p.After, p.Modes)}
}

// enqueue does no work, because an urgent change must not wait for it.
func (w *Watcher) enqueue(c change, why cause) {
	c.cause, c.at = why, w.env.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial++
	c.serial = w.serial
	if last := len(w.queue) - 1; last+1 == maxQueued {
		c.before, c.namespaces, c.edits = w.queue[last].before, nil, edits{}
		c.declared = c.declared || w.queue[last].declared
		w.queue = w.queue[:last]
	}
	w.queue = append(w.queue, c)
	routine.Wake(w.queued)
}

// Run follows each change at once, so that a crash is unlikely to lose a command, and checks until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	storeCtx, stopStoring := context.WithCancel(context.WithoutCancel(ctx))
	var storing sync.WaitGroup
	storing.Go(func() { w.private.Run(storeCtx) })
	defer storing.Wait()
	defer stopStoring()

	w.Check(ctx)
	for next := aligned.Tick(checkEvery); ; {
		select {
		case <-w.queued:
			w.followQueue()
		case <-next:
			w.Check(ctx)
			next = aligned.Tick(checkEvery)
		case <-ctx.Done():
			w.followQueue()
			return nil
		}
	}
}

// Check compares the current state with the records once, and raises and closes alerts.
func (w *Watcher) Check(ctx context.Context) {
	s, isCurrent := w.followQueue()
	w.forgetChanges(w.env.Now())
	w.reads.expire(w.env.Now())
	isUnchanged := s == w.settled && w.edits.isCaughtUp && w.env.Now().Before(w.checked.Add(recheckEvery))
	if !isCurrent || s.Emergency() || isUnchanged { // the switch has its own alert
		return
	}

	w.checked = w.env.Now()
	running := w.running(s, nil)
	w.settleGains(running)
	w.forgetRolledOut(ctx, s, running)
	w.catchUp(s, running)
	w.observe(s, running, w.env.Now())
	observed := w.version
	listed := w.hooks.Alerts(alert.Unprotected)
	w.acceptAcknowledged(s, running, listed)
	found, waiting := w.findings(ctx, s, running)
	w.edits.store(s.Policies.Set, w.records, w.env.Now())
	isOpen := w.report(ctx, s, found, listed)
	w.reads.population = nil
	w.readOrigins(ctx, s, running)
	w.settled = nil
	isObserved := w.version == observed // a record that was written since then may need more
	if isObserved && !waiting && !isOpen && len(w.unsettled) == 0 && !w.awaitsExpiry() {
		w.settled = s
	}
}

// followQueue applies the waiting changes to the records. It returns the latest state. That is current if this node watches
// any workloads, the objects of Kubernetes are synchronized, and the state includes no other change.
func (w *Watcher) followQueue() (s *state.State, isCurrent bool) {
	// A change of objects is in a snapshot before it is in the queue, so Synced must be read between the two.
	s = w.desired.Snapshot()
	isCurrent = w.env.Config.Kubernetes == nil || w.hooks.Synced() && !s.View.Partial
	w.mu.Lock()
	queue := w.queue
	w.queue = nil
	w.mu.Unlock()

	if len(queue) > 0 {
		w.reads.history = nil
		clear(w.reads.managers)
		clear(w.reads.undos)
	}
	if !w.load(s) {
		return s, false
	}
	for _, c := range queue {
		w.follow(c)
	}

	// The snapshot may precede the queue, whose commands it would then seem to revert.
	if len(queue) > 0 {
		last := queue[len(queue)-1].after.At(s.View)
		w.compareLosses(last)
		w.edits.store(last.Policies.Set, w.records, w.env.Now())
		return w.followQueue()
	}
	return s, isCurrent
}

// load decides which workloads this node watches, and reads their records unless it has them.
func (w *Watcher) load(s *state.State) (watches bool) {
	cfg := w.env.Config
	owner := cfg.Node
	if cfg.Kubernetes != nil && cfg.Cluster != nil {
		owner = ""
		alive, _ := w.env.Hub.Nodes()
		precedes := func(node string) bool {
			_, isInKubernetes := s.View.Nodes[node]
			return isInKubernetes && node < cfg.Node
		}
		if slices.ContainsFunc(alive, precedes) {
			w.records, w.checked = nil, time.Time{}
			w.recent, w.edits = nil, editTracker{table: w.edits.table}
			clear(w.lapses)
			clear(w.unsettled)
			clear(w.sent)
			return false
		}
	}

	w.edits.load(owner)
	begins := w.records == nil
	if version := w.table.Version(); begins || version != w.version {
		w.owner, w.version, w.settled = owner, version, nil
		w.records = recordsOf(w.table.All(), owner)
	}
	if begins { // a job that has run before is no new service
		for _, past := range s.View.Past(w.env.Now()) {
			if _, known := w.records[subject{Service: past.Service}]; !known {
				w.put(subject{Service: past.Service}, record{Since: w.env.Now()})
			}
		}
	}
	return true
}
