package alerting

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// alertsKept limits the alerts that the API lists.
const alertsKept = 4096

// Pipeline classifies cases, deduplicates the resulting alerts and passes them to sinks. It is created before the
// other components, all of which may raise alerts, and connected after them.
type Pipeline struct {
	*alert.Dispatcher
	List *alert.Folder // the deduplicated alerts
}

// NewPipeline returns a pipeline that can be used after [Manager.Connect].
func NewPipeline(node string) *Pipeline {
	return &Pipeline{List: &alert.Folder{Keys: alertsKept, Node: node}}
}

// connectPipeline creates the dispatcher.
func (am *Manager) connectPipeline() {
	ports := &listeners{am: am}
	classifier := &alert.Judge{
		Node:    am.cfg.Node,
		Scan:    am.cfg.Alerts.Scan,
		Lateral: am.cfg.Alerts.LateralMovement,
		Listens: ports.on,
	}
	sinks := append([]alert.Sink{&am.alertFollowers, am.sent, am.delivery}, am.hooks.Sinks...)
	logError := func(err error) { am.log.Error("alert not written", "err", err) }
	am.alerts.Dispatcher = alert.NewDispatcher(classifier, am.alerts.List, logError, sinks...)
	am.alerts.Revise = am.hooks.CheckDenials
}

// Report queues a connection for classification, naming the policy change that began to deny it, if any.
func (am *Manager) Report(c alert.Case, conn policy.Connection) {
	if isProbeCall(&c) {
		return
	}
	if c.SharedWith == "" && (c.Record.Event == flow.Denied || c.Record.Event == flow.NewConnection) {
		if change := am.causeOf(&c, conn); change != nil {
			c.Until = am.advisable(change).until()
			c.Change = change.name
		}
	}
	am.alerts.Report(c)
}

// ProtocolDetected adds the application protocol to the alerts about an edge.
func (am *Manager) ProtocolDetected(k flow.Key, protocol string) {
	am.alerts.List.Speaks(k.Client.String(), k.Server.String(), k.Protocol, k.Port, protocol)
}

// isProbeCall reports whether a connection belongs to doctor --probe, which causes denials on purpose.
func isProbeCall(c *alert.Case) bool {
	if len(c.Backends) == 0 {
		return resolve.IsProbeCall(c.Client, c.Server, c.Record.Port)
	}
	for _, b := range c.Backends {
		if !resolve.IsProbeCall(c.Client, identity.Peer{Workload: b.Workload}, c.Record.Port) {
			return false
		}
	}
	return true
}
