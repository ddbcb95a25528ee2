// Package outage reports lost protection that no packet shows: a node without a daemon, containers that cannot start, and
// the emergency switch. It also applies the switch that was used while the daemon was down.
package outage

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// checkEvery is the interval of all checks.
	checkEvery = 5 * time.Second
	// reportAfter is how long workloads may have no daemon before an alert. A rollout takes less for each node.
	reportAfter = time.Minute
)

// Monitor is the component.
type Monitor struct {
	env     env.Env
	files   downtime.Files
	desired *desired.State
	hooks   Hooks

	lastBeat    time.Time // of the previous daemon; set by Open
	startedOpen bool      // containers could start while no daemon ran; set by Open

	switchMu sync.Mutex
	opened   bool             // the daemon owns the files
	request  downtime.Request // that was waiting at the start
	switchOn *bool            // as it is in the file; nil if that is not known
	excused  period           // the latest one in which the switch let containers start without rules

	standing    standing
	grace       grace
	quarantines quarantines

	// outdated is true for the ID of an alert without an end whose node has since returned or been removed. Only Run uses it.
	outdated map[string]bool

	mu     sync.Mutex
	absent map[string]*absence // by node
}

// Hooks are the calls into components that know about other nodes.
type Hooks struct {
	// Publish sends a write to the cluster. It is called only if there is one.
	Publish func(gossip.Record) error
	// Published returns the number of workloads that a node has announced to the cluster.
	Published func(node string) int
	// Replaced reports whether a node has just been admitted with a new machine.
	Replaced func(node string) bool
	// Leaving reports whether Kubernetes has deleted a node or is about to.
	Leaving func(node string) bool
	// Leading reports whether the Kubernetes API has elected this daemon.
	Leading func() bool
	// Alerts returns the retained alerts of all nodes that have a kind.
	Alerts func(alert.Kind) []alert.Alert
	// CloseAlert acknowledges an alert.
	CloseAlert func(id string)
	// EndAlert replaces the texts of an alert whose state is over, and leaves it open.
	EndAlert func(id, reason, advice string)
	// RulesRemoved receives the use of the emergency switch that has removed all rules while no daemon ran.
	RulesRemoved func(downtime.Order)
	// StartsOpen reports whether containers of this node start without the daemon. known is false without an installation.
	StartsOpen func() (starts, known bool)
}

// New creates the Monitor. Call Connect before using it.
func New(e env.Env, desired *desired.State) *Monitor {
	return &Monitor{env: e, files: downtime.Files(e.Config.Socket), desired: desired}
}

// Connect sets the hooks.
func (m *Monitor) Connect(hooks Hooks) { m.hooks = hooks }

// Run repeats the checks until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	last := time.Now()
	return routine.Every(ctx, checkEvery, func() {
		if m.Overtaken() { // the next daemon reports the downtime, and needs the failed starts for that
			return
		}
		if time.Since(last) > reportAfter+checkEvery { // the process was frozen
			startedOpen, _ := m.hooks.StartsOpen()
			m.reportDowntime(last, downtime.Request{}, startedOpen)
		}
		last = time.Now()

		m.mirrorSwitch()
		m.checkSwitch(false)
		m.ConfirmGrace()
		m.renewQuarantines()
		m.forgetFailedStarts()
		m.checkNodes()
		m.closeEnded()
	})
}

// newAlert returns an alert about a node. The caller adds the reason and the advice.
func (m *Monitor) newAlert(kind alert.Kind, severity alert.Severity) alert.Alert {
	now := m.env.Now()
	return alert.Alert{
		Kind: kind, Severity: severity, Verdict: policy.Allow, Time: now, First: now, Last: now, Count: 1,
		Node: m.env.Config.Node, Client: alert.Party{Service: "node"},
	}
}
