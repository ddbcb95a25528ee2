// Package tamper detects changes in the network namespace of a workload that neither Bulkhead nor the runtime made, and
// raises alerts for them.
package tamper

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
)

const (
	// queueLimit limits the events queued for a workload. Alerts are deduplicated anyway, and overflow is recorded.
	queueLimit = 64
	// linkWait is how long a new interface waits for its peer, because the kernel reports the ends of a veth one after
	// the other.
	linkWait = 200 * time.Millisecond
	// inspectEvery is the interval at which watched state is also polled.
	inspectEvery = 10 * time.Minute
)

// Pause returns how long to wait after a check that began at the given time. It limits the cost of a container that
// makes changes in a loop.
func Pause(began time.Time) time.Duration {
	const (
		factor  = 20
		longest = 400 * time.Millisecond
	)
	return min(factor*time.Since(began), longest)
}

// Node has the state that the detectors of a node share.
type Node struct {
	Setup   *netsetup.Baseline
	Watcher *firewall.Watcher

	unwatched atomic.Bool // the watcher has failed
	senders   procinfo.SenderFinder
}

// Run delivers namespace events until ctx ends. After an error, only sweeps detect changes.
func (n *Node) Run(ctx context.Context) error {
	err := n.Watcher.Run(ctx)
	n.unwatched.Store(err != nil)
	return err
}

// Owner is the dataplane's side of a [Detector].
type Owner interface {
	// Notice is called for each event as it arrives, and LayoutChanged for each change of an interface, address or
	// qdisc. Wake requests a poll. These three are called from any goroutine and must not block.
	Notice(firewall.Event)
	LayoutChanged()
	Wake()

	// CheckRules compares the rules in the kernel with the applied ones, schedules a repair and returns the
	// difference, if any. A sweep is a check without an event.
	CheckRules(sweep bool) *firewall.Drift
	// Inspect reads the interfaces and redirects, unless they are younger than maxAge.
	Inspect(maxAge time.Duration)
	// Attachment returns the current state of the interfaces.
	Attachment() Attachment
	// QueryEngine asks the container engine for the networks of the workload, in the background.
	QueryEngine()
	// InheritsRules reports whether the previous daemon left its tables in the namespace.
	InheritsRules() bool
	// EngineWasStarting reports whether the container engine was starting at a time.
	EngineWasStarting(time.Time) bool
	// Learning reports whether the workload is in learn mode by a setting, or only by the emergency switch.
	Learning(*identity.Workload) (learning, bySwitch bool)
}

// Detector watches one workload. It implements [monitor.Monitor].
type Detector struct {
	scope monitor.Scope
	node  *Node
	owner Owner

	watch       *firewall.Watch       // nil if it could not be opened
	unannounced []unannounced         // oldest first
	warned      []firewall.Limitation // those that have raised an alert
	queue       queue

	awaitsInterface bool // an interface without a guard may still be announced
}

// New returns a Detector that receives events after [Detector.Watch].
func New(scope monitor.Scope, node *Node, owner Owner) *Detector {
	return &Detector{scope: scope, node: node, owner: owner, queue: queue{wake: owner.Wake}}
}

// Watch starts watching the namespace. If that fails, sweeps detect the changes and polls retry.
func (d *Detector) Watch(ns *firewall.Namespace) error {
	watch, err := d.node.Watcher.Watch(firewall.WatchConfig{
		Namespace:     d.scope.Record().NetNS,
		Own:           ns,
		Adopted:       d.owner.InheritsRules(),
		LayoutChanged: d.owner.LayoutChanged,
		Tell: func(e firewall.Event) {
			d.owner.Notice(e)
			d.queue.add(e)
		},
	})
	if err != nil {
		d.scope.Warn("watch", fmt.Sprintf("%s: changes in its namespace are detected only by the periodic check: %v", d.scope, err))
		return err
	}
	d.watch = watch
	if d.owner.Attachment().Inspected {
		d.owner.LayoutChanged() // it may have changed before the watch began
	}
	d.scope.Warn("watch", "")
	return nil
}

// Waiting reports whether events or interfaces are waiting for an ADD, which needs a poll every second.
func (d *Detector) Waiting() bool { return len(d.unannounced) > 0 || d.awaitsInterface }

// Applied raises alerts for interfaces without a guard, and for tables that another process took while they had no
// owner.
func (d *Detector) Applied(ns *firewall.Namespace) {
	d.alertUnguarded(ns.Limitations())
	for _, s := range ns.Seizures() {
		d.scope.AlertTampering(alert.Tampering{
			Time:    d.scope.Now(),
			What:    s.String(),
			Table:   s.Table,
			Process: s.Process,
			PID:     s.PID,
			Why:     "that process controlled the namespace's rules until now; the guard on the host stayed active",
			Advice:  "stop that container, and run bulkheadd holder so that the rules stay protected while the daemon is down",
		})
	}
}

// Poll processes the queued events and detects the changes that raise none.
func (d *Detector) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Woken != 0 {
		d.processEvents()
	}
	if due&monitor.Second != 0 {
		d.alertUnannounced()
		if d.awaitsInterface {
			d.alertUnguarded(ns.Limitations())
		}
	}
	if due&monitor.Counters != 0 {
		d.look(ns)
	}
	if due&monitor.Sweep != 0 {
		d.sweep()
	}
}

// look polls the watched state, mainly for sysctls. It first retries a watch that could not be opened.
func (d *Detector) look(ns *firewall.Namespace) {
	if d.watch == nil {
		if err := d.Watch(ns); err != nil {
			return // Watch has set a warning
		}
	}
	if err := d.watch.Look(); err != nil {
		d.scope.Log().Warn("namespace not inspected", "err", err)
	}
}

// sweep checks the rules without an event.
func (d *Detector) sweep() {
	if drift := d.owner.CheckRules(true); drift != nil {
		d.alertDrift(d.scope.Now(), drift)
	}
	if d.watch == nil || d.node.unwatched.Load() {
		d.owner.Inspect(0)
	} else {
		d.owner.Inspect(inspectEvery)
	}
}

// Stop removes the table of the watch if the rules are removed.
func (d *Detector) Stop(remove bool) {
	if !remove || d.watch == nil {
		return
	}
	if err := d.watch.Remove(); err != nil {
		d.scope.Log().Warn("namespace not released", "err", err)
	}
}

// Close ends the watch.
func (d *Detector) Close() error {
	if d.watch == nil {
		return nil
	}
	return d.watch.Close()
}
