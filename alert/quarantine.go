package alert

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// quarantineAdvice is the advice for a call that a quarantine blocked. No rule could allow it. The sentence must remain true
// after the quarantine has ended, because the alert stays.
func quarantineAdvice() string {
	return "a quarantine blocked this, regardless of policy; to see whether it still applies: " + command.Quarantines().String()
}

// metQuarantine reports whether a quarantine applied to the latest connection, whichever rule denied it first.
func (e Edge) metQuarantine() bool { return e.Quarantined || e.AlsoQuarantined }

// quarantineShare returns the end of a summary of several edges, if a quarantine applied to some of them.
func quarantineShare(edges []Edge) string {
	n := len(edges) - len(slices.DeleteFunc(slices.Clone(edges), Edge.metQuarantine))
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; a quarantine applied to %d of them", n)
}

// decidable returns the current edges that a user can allow or deny.
func (d *Details) decidable() []Edge {
	return slices.DeleteFunc(slices.Clone(d.current()), func(e Edge) bool { return e.Quarantined })
}

// OnlyQuarantined reports whether the alert is about nothing but calls that a quarantine blocked.
func (a *Alert) OnlyQuarantined() bool {
	return a.allowable() && a.Details != nil && len(a.Details.Edges) > 0 && len(a.Details.decidable()) == 0
}

// adviseQuarantine adds the command that cuts off the client, if the alert indicates an attack from a workload.
func (a *Alert) adviseQuarantine() {
	isAttack := a.Severity.AtLeast(High) && techniqueOf(a) != ""
	if !isAttack || a.Client.Workload == "" || a.OnlyQuarantined() {
		return
	}
	cut := command.Quarantine(a.ID)
	if a.Advice != "" {
		a.Advice += "; "
	}
	a.Advice += toCutOff + a.Suggest(cut, advice.Quarantine, a.Client.Service)
	a.Details.Commands = command.Collect(a.Details.Commands, cut)
}

// toCutOff introduces the advice to quarantine a client.
const toCutOff = "to cut it off: "

// WithdrawQuarantine removes the advice to quarantine from a delivered alert if hasEnded reports that nothing is left to cut off.
func (a *Alert) WithdrawQuarantine(hasEnded func(*Alert) bool) {
	if a.Details == nil {
		return
	}
	d := a.Details
	i := slices.IndexFunc(d.Advice, func(x advice.Advice) bool { return x.Purpose == advice.Quarantine })
	if i < 0 || a.Kind == Unprotected || !hasEnded(a) { // that kind restores a quarantine, whatever runs
		return
	}

	cut := d.Advice[i].Command
	d.Advice = slices.Concat(d.Advice[:i], d.Advice[i+1:]) // copies of the alert share the arrays
	d.Commands = slices.DeleteFunc(slices.Clone(d.Commands), func(c string) bool { return c == cut })
	if before, after, found := strings.Cut(a.Advice, toCutOff+cut); found {
		a.Advice = strings.TrimPrefix(strings.TrimSuffix(before, "; ")+after, "; ")
	}
}
