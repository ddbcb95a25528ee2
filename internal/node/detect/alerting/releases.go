package alerting

import (
	"cmp"
	"path"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Every node, also one of an earlier release, ends the quarantines of an alert when it sees its acknowledgement. Only a
// command that names the alert may do that, so all other acknowledgements leave such an alert open.

// maxNamed limits the workloads that a sentence names.
const maxNamed = 5

// Releases returns the workloads whose quarantines end if a mark acknowledges its alert.
func (am *Manager) Releases(m api.AlertMark) []api.QuarantinedWorkload {
	list, err := am.Select(m.ID, nil)
	if err != nil || len(m.Listed) > 0 || !am.coversAll(m) {
		return nil
	}
	return am.quarantinesOf(list, func(o state.QuarantineOrder) bool { return endsWith(o, m.ID, list) })
}

// endsWith reports whether acknowledging an ID, which selects some alerts, ends an order. The ID of one client does not end
// the quarantine of its incident.
func endsWith(o state.QuarantineOrder, id string, list []alert.Alert) bool {
	return o.Alert == id || slices.ContainsFunc(list, func(a alert.Alert) bool { return ownID(&a) == o.Alert })
}

// heldBy returns the workloads whose quarantines any node could end after an acknowledgement of some alerts.
func (am *Manager) heldBy(list ...alert.Alert) []api.QuarantinedWorkload {
	return am.quarantinesOf(list, func(o state.QuarantineOrder) bool {
		return slices.ContainsFunc(list, func(a alert.Alert) bool { return hasID(&a, o.Alert) })
	})
}

// quarantinesOf returns the workloads of the selected orders of alerts, and those of the responses to some alerts.
func (am *Manager) quarantinesOf(list []alert.Alert, selects func(state.QuarantineOrder) bool) (out []api.QuarantinedWorkload) {
	for _, o := range am.desired.Snapshot().Ordered.List() {
		if o.Alert != "" && selects(o) {
			out = append(out, api.QuarantinedWorkload{Name: o.String(), Service: o.Service})
		}
	}

	// A response ends with any alert of its incident.
	for _, a := range am.alerts.List.List() {
		if slices.ContainsFunc(list, func(o alert.Alert) bool { return o.ID == a.ID }) {
			out = append(out, am.quarantinedByResponses(&a)...)
		}
	}
	slices.SortStableFunc(out, func(a, b api.QuarantinedWorkload) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(out, func(a, b api.QuarantinedWorkload) bool { return a.Name == b.Name })
}

// quarantinedByResponses returns the workloads of any node that a response to an alert keeps in quarantine.
func (am *Manager) quarantinedByResponses(a *alert.Alert) (out []api.QuarantinedWorkload) {
	latest := map[string]alert.Response{}
	for _, r := range a.Details.Responses {
		if r.Workload != "" && !r.Time.Before(latest[r.Workload].Time) {
			latest[r.Workload] = r
		}
	}
	for name, r := range latest {
		if r.Until.After(am.now()) && !a.Details.Acked.After(r.Time) {
			out = append(out, api.QuarantinedWorkload{Name: name, Service: a.Client.Service})
		}
	}
	return out
}

// NamesOf names some workloads in a sentence.
func (am *Manager) NamesOf(list []api.QuarantinedWorkload) string {
	words := directory.WordsOf(am.index.View())
	var names []string
	for _, w := range list {
		names = append(names, words.Choose(w.Name, path.Base(w.Name)))
	}
	return count.List(names, maxNamed)
}
