package alert

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// A container's files come from its image, so a call by any other program is a sign of an attack.

func isForeign(p *flow.Process) bool { return p != nil && p.NotInImage != "" }

// withProgram returns an event with the severity and the subject that its program calls for.
func (a Alert) withProgram() Alert {
	if !isForeign(a.Client.Process) {
		return a
	}
	if !a.Severity.AtLeast(High) {
		a.Severity = High
	}
	if a.allowable() {
		a = a.clone()
		a.Details.Changes = []string{program.Usual}
	}
	return a
}

// explainProgram adds the reason for that severity to an alert that is ready for delivery. It omits the name of the program,
// which the users of the server's namespace may not see.
func (a *Alert) explainProgram() {
	if !isForeign(a.Client.Process) {
		return
	}
	a.Title += "; the program was not in the image"
	a.Reason += "; the calling program " + program.Why(a.Client.Process.NotInImage)
	if slices.Contains(a.Details.Changes, program.Usual) {
		subjects := []string{program.Subject}
		if a.Details.BeginsIncident {
			subjects = append(subjects, clientPrefix+a.Client.service())
		}
		accept := a.Suggest(command.AllowAlert(a.ID, subjects...), advice.Record, a.Client.Service)
		a.Advice += "; to accept only that the service runs such programs: " + accept
	}
}
