package attach

import (
	"cmp"
	"fmt"
	"path"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// unenforcedDelay is how long a container may be without rules before it raises an alert. A container that is starting or
// ending can fail one adoption.
const unenforcedDelay = 5 * time.Second

// exposure is a container of an enforcing service that has no rules.
type exposure struct {
	since   time.Time
	alerted bool
}

// keepUnprotected stores the containers that remain without rules, and raises one alert for each whose service enforces.
func (h *Handler) keepUnprotected(remaining []candidate) {
	var alerts []alert.Alert
	u := &h.unprotected
	u.mu.Lock()
	before := u.exposed
	u.list = nil
	u.exposed = map[string]exposure{}
	for _, cand := range remaining {
		u.list = append(u.list, cand.row)
		if cand.row.Mode != policy.Enforce.String() {
			continue
		}
		e, known := before[cand.ID]
		if !known {
			e.since = time.Now()
		}
		if !e.alerted && time.Since(e.since) >= unenforcedDelay {
			e.alerted = true
			alerts = append(alerts, h.unenforcedAlert(cand))
		}
		u.exposed[cand.ID] = e
	}
	u.mu.Unlock()
	for _, a := range alerts {
		h.alerts.Send(a)
	}
}

func (h *Handler) unenforcedAlert(cand candidate) alert.Alert {
	name := cand.row.Namespace + "/" + cand.row.Name
	a := h.missingRulesAlert(cand.identity)
	a.Reason = fmt.Sprintf("%s runs without rules although %s enforces: %s; %s",
		cmp.Or(clientName(a), name), cmp.Or(a.Client.DisplayName, cand.row.Service), cand.row.Reason, cmp.Or(cand.row.Error, cand.row.Waits))
	a.Advice = fmt.Sprintf("%s, or restart it: %s", a.Suggest(command.Adopt(name), advice.Repair), cand.row.Restart)
	return a
}

// alertUnchained raises an alert for a container that started without the plugin after the installation.
func (h *Handler) alertUnchained(cand *candidate) {
	if !h.nri.claimAlert(cand.ID) || h.hooks.UnderSwitch(cand.Since) {
		return
	}
	a := h.missingRulesAlert(cmp.Or(h.index.View().Workload(cand.ID), h.identityOf(cand))) // it may have ended
	a.Reason = fmt.Sprintf("%s ran without rules from %s: %s; its rules are active now",
		clientName(a), cand.Since.UTC().Format(time.RFC3339), cand.row.Reason)
	a.Advice = h.unchainedAdvice(cand)
	h.alerts.Send(a)
}

// unchainedAdvice returns how to keep further containers from starting without the plugin.
func (h *Handler) unchainedAdvice(cand *candidate) string {
	if h.precedesNodeSetup(cand.Since) {
		return "it started on a new node before Bulkhead did; to make pods wait, set the chart value startupTaint, " +
			"and register new nodes with that taint"
	}
	advice := "find out what rewrites the CNI configuration: bulkhead-cni status; " +
		"bulkhead-cni install --watch restores the CNI plugin automatically"
	if cand.Source == fromPodman {
		advice = "check that Podman still calls Bulkhead: bulkhead-cni status for CNI networks, bulkhead-cni hook install for others"
	}
	if _, missedByNRI := h.nri.lookup(cand.ID); missedByNRI {
		advice += "; where it cannot, add bulkhead to required_plugins in the runtime's NRI settings"
	}
	return advice
}

// whyMissed explains why a container that started after the installation has no rules.
func (h *Handler) whyMissed(c runtimes.Container) string {
	if _, missedByNRI := h.nri.lookup(c.ID); missedByNRI {
		return notCalled(c.Source) + ", and the daemon was not connected to NRI"
	}
	return notCalled(c.Source)
}

// missingRulesAlert returns an alert about a workload that runs or ran without rules. The caller adds reason and advice.
func (h *Handler) missingRulesAlert(w *identity.Workload) alert.Alert {
	a := alert.Tampering{Time: h.now(), Workload: w}.Alert(h.cfg.Node)
	a.Severity = alert.High
	a.Breaks = ""
	return a
}

// clientName names the workload of an alert. A container has the name that its engine shows.
func clientName(a alert.Alert) string {
	if a.Client.DisplayName != "" {
		return path.Base(a.Client.Workload)
	}
	return a.Client.Workload
}
