package rollout

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// sweepSlack covers the last attempts of a sweep, which the copy of its alert on another node may lack.
const sweepSlack = 10 * time.Second

// sweepOf returns the ID of the alert about the sweep that began an undecided edge, or "".
func (f *Facts) sweepOf(e api.HeldEdge) string {
	if e.Decided != nil || !strings.Contains(e.Server, "/") || f.isCutOff(e.Edge) {
		return ""
	}
	for _, a := range f.sweeps {
		if a.Client.Service == e.Client && beganDuring(&a, e.Edge) {
			return cmp.Or(a.Details.ClientID, a.ID)
		}
	}
	return ""
}

// CanCutOff reports whether the client of a sweep can be quarantined by the ID of its alert. A daemon withdraws that command
// when the workloads have ended.
func (f *Facts) CanCutOff(sweep string) bool {
	cut := command.Quarantine(sweep).String()
	return slices.ContainsFunc(f.sweeps, func(a alert.Alert) bool { return slices.Contains(a.Details.Commands, cut) })
}

// beganDuring reports whether a call was first made during the events of an alert. An acknowledgement ends those.
func beganDuring(a *alert.Alert, e api.Edge) bool {
	isLater := !a.Details.Acked.IsZero() && e.First.After(a.Details.Acked)
	return !e.First.Before(a.First) && e.First.Sub(a.Last) <= sweepSlack && !isLater
}

// isCutOff reports whether an alert names the change that has ended a call.
func (f *Facts) isCutOff(e api.Edge) bool {
	return slices.ContainsFunc(f.outages, func(a alert.Alert) bool { return listsCall(&a, e) })
}
