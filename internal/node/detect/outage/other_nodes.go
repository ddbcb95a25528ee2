package outage

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// absence is the time in which the workloads of another node have no daemon.
type absence struct {
	since    time.Time
	reported bool
	inGrace  bool // nothing was enforced at its beginning, which is all that the node knows
}

// Down returns those of the missing nodes that have workloads.
func (m *Monitor) Down(missing []api.MissingNode) (out []api.DownNode) {
	if len(missing) == 0 {
		return nil
	}
	pods := podsByNode(m.env.Index.View())
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, node := range missing {
		p := pods[node.Node]
		// Without gossip no other node answers, so only its pods show whether it has a daemon.
		if m.env.Config.Cluster == nil && (!p.hasChart || p.hasReadyDaemon) {
			continue
		}
		n := api.DownNode{Node: node.Node, Workloads: max(p.workloads, m.hooks.Published(node.Node))}
		if m.env.Config.Kubernetes != nil { // the API knows which of them have ended since
			n.Workloads = p.workloads
		}
		inGrace := m.inGrace()
		if a := m.absent[n.Node]; a != nil {
			n.Since, inGrace = a.since, a.inGrace
		}
		starts := "new containers there do not start, unless its failure policy is open or the emergency switch is on"
		if inGrace {
			starts = "nothing was enforced, so new containers there start without rules, unless its failure policy is closed"
		}
		if n.Workloads > 0 {
			n.Effect = fmt.Sprintf("the rules of its %s are no longer updated, so allowed calls to and from new peers can fail; %s",
				count.Of(n.Workloads, "workload", "workloads"), starts)
			out = append(out, n)
		}
	}
	return out
}

// nodePods describes what runs on a node.
type nodePods struct {
	workloads      int
	hasChart       bool
	hasReadyDaemon bool
}

func podsByNode(view *identity.View) map[string]nodePods {
	out := map[string]nodePods{}
	for _, w := range view.Workloads {
		p := out[w.Node]
		if state.Runs(w) {
			p.workloads++
		}
		if w.HostNetwork && w.Labels["app.kubernetes.io/name"] == "bulkhead" {
			p.hasChart = true
			p.hasReadyDaemon = p.hasReadyDaemon || w.Labels["app.kubernetes.io/component"] == "daemon" && !w.Unready
		}
		out[w.Node] = p
	}
	return out
}

// checkNodes raises one alert for each node whose workloads have had no daemon for [reportAfter]. A planned removal
// raises none, because the pods of a machine that has ended can stay ready in the API.
func (m *Monitor) checkNodes() {
	_, missing := m.env.Hub.Nodes()
	missing = slices.DeleteFunc(missing, func(n api.MissingNode) bool { return m.hooks.Leaving(n.Node) })
	for _, n := range m.overdue(m.Down(missing), m.isReporter()) {
		if m.isReported(n.Node) {
			continue
		}
		a := m.newAlert(alert.DaemonDown, alert.High)
		a.Reason = fmt.Sprintf("the daemon of %s has not answered since %s: %s", n.Node, n.Since.UTC().Format(time.RFC3339), n.Effect)
		a.Server = alert.Party{Service: nodePeer + n.Node}
		// The episode gives it an ID of its own, so that it can be closed alone.
		a.Details = &alert.Details{Episode: fmt.Sprintf("absence of %s since %s", n.Node, n.Since.UTC().Format(time.RFC3339)), Began: n.Since}
		a.Advice = "repair that daemon; see: " + a.Suggest(command.Doctor(""), advice.Inspect)
		if slices.ContainsFunc(missing, func(o api.MissingNode) bool { return o.Node == n.Node && o.Forgotten }) {
			a.Advice += "; " + advice.ToReadmit + a.Suggest(command.ReadmitNode(n.Node), advice.Readmit)
		}
		where := ""
		if m.env.Config.Kubernetes == nil {
			a.Advice += "; if its host is gone for good, see: " + a.Suggest(command.ForgetNodeHelp(), advice.Inspect)
			where = ", here and on that host"
		}
		a.Advice += "; as a last resort, to allow all traffic meanwhile: " + a.Suggest(command.AllModes("learn"), advice.Open) + where
		m.env.Alerts.Send(a)
	}
}

// isReported reports whether the current outage of a node has an alert, from another reporter or from before a restart.
// The alerts of earlier releases record neither the beginning nor the end of their outage, so they do not count.
func (m *Monitor) isReported(node string) bool {
	return slices.ContainsFunc(m.hooks.Alerts(alert.DaemonDown), func(a alert.Alert) bool {
		return a.Server.Service == nodePeer+node && !a.Details.Began.IsZero() && a.Details.Ended.IsZero() && !m.outdated[a.ID]
	})
}

// nodePeer is followed by the name of a node in the name of a peer; see [identity.NodeName].
const nodePeer = "node:"

// closeEnded closes the alerts that ask for the repair of a node whose machine has been removed or replaced. If
// its daemon has returned instead, the alert stays open and says so.
func (m *Monitor) closeEnded() {
	roster := sync.OnceValue(m.env.Hub.Roster)
	before := m.outdated
	m.outdated = map[string]bool{}
	for _, a := range slices.Concat(m.hooks.Alerts(alert.DaemonDown), m.hooks.Alerts(alert.InvalidConfig)) {
		node, isAboutNode := identity.NodeName(a.Server.Service)
		if a.Kind == alert.InvalidConfig {
			node, isAboutNode = a.Node, true
		}
		if isAboutNode && a.Kind == alert.DaemonDown && a.Details.Ended.IsZero() {
			isBack := m.noteReturn(&a, node, roster())
			m.outdated[a.ID] = before[a.ID] || isBack || roster().Of(node) == fanout.NodeRemoved
		}
		// Without Kubernetes, a host cannot tell a removed node from one that it has never met.
		canTell := m.env.Config.Kubernetes != nil || a.Node == m.env.Config.Node
		if !isAboutNode || !canTell || !a.Details.Acked.IsZero() {
			continue
		}
		// An alert about the configuration may come from the new machine.
		if roster().Of(node) == fanout.NodeRemoved || a.Kind == alert.DaemonDown && m.hooks.Replaced(node) {
			m.hooks.CloseAlert(a.ID)
		}
	}
}

// noteReturn reports whether the daemon of a node is back, and then ends the alert about it. The reporter does so too, because
// the node that has raised the alert may be gone.
func (m *Monitor) noteReturn(a *alert.Alert, node string, roster *fanout.Roster) (isBack bool) {
	isBack = roster.Of(node) == fanout.NodePresent
	if m.env.Config.Cluster == nil {
		isBack = podsByNode(m.env.Index.View())[node].hasReadyDaemon
	}
	if !isBack || a.Node != m.env.Config.Node && !m.isReporter() {
		return isBack
	}
	reason := fmt.Sprintf("the outage has ended: the daemon of %s was missed at %s, and was back by %s",
		node, cmp.Or(a.Details.Began, a.First).UTC().Format(time.RFC3339), m.env.Now().UTC().Format(time.RFC3339))
	m.hooks.EndAlert(a.ID, reason, "find the cause in that daemon's log")
	return true
}

// isReporter reports whether this node raises the alerts that concern the whole cluster.
func (m *Monitor) isReporter() bool {
	if m.env.Config.Cluster == nil {
		return m.hooks.Leading()
	}
	alive, _ := m.env.Hub.Nodes()
	return slices.Min(alive) == m.env.Config.Node
}

// overdue updates the absences, and returns the nodes to report now. Every node keeps the times, because it may become
// the reporter.
func (m *Monitor) overdue(down []api.DownNode, isReporter bool) (due []api.DownNode) {
	now := m.env.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.absent
	m.absent = map[string]*absence{}
	for _, n := range down {
		a := before[n.Node]
		if a == nil {
			a = &absence{since: now, inGrace: m.inGrace()}
		}
		m.absent[n.Node] = a
		if isReporter && !a.reported && now.Sub(a.since) >= reportAfter {
			a.reported = true
			n.Since = a.since
			due = append(due, n)
		}
	}
	return due
}
