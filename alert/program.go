package alert

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A container's files come from its image, so a call by any other program is a sign of an attack.

func isForeign(p *flow.Process) bool { return p != nil && p.NotInImage != "" }

// foreignCall returns the alert for a connection that is unusual only because of its program. It does not suggest denying
// the call, which would also cut off the programs of the image.
func foreignCall(c *Case) Alert {
	a, k := connection(c)
	a.Kind = NewEdge
	a.Severity = High
	a.Reason = fmt.Sprintf("%s called %s and was let through", a.Client.name(), a.target(k))
	a.Advice = programAdvice
	a.processStarted = c.ProcessStarted
	if c.Held {
		a.Reason += "; the call is held back while learning"
		a.Advice = "allow or deny the held calls: " + a.Suggest(command.Review(a.Client.service()), advice.Inspect)
	}
	return a
}

const programAdvice = "check the program; a rule against its calls would also block the service's own programs"

// programRemedy returns the remedy of an alert in which only such connections are left to decide.
func (a *Alert) programRemedy() remedy {
	if first := a.firstRemedy(a.ID); onlyPrograms(a.Details.Edges) && !first.allow {
		return first
	}
	return remedy{intro: programAdvice}
}

// OnlyProgram reports whether nothing is unusual about the call, except that its program was not in the image.
func (e Edge) OnlyProgram() bool {
	isUsual := e.Known && e.Verdict == policy.Allow
	return isUsual && isForeign(e.Process)
}

// onlyPrograms reports whether there are edges, and [Edge.OnlyProgram] holds for all.
func onlyPrograms(edges []Edge) bool {
	return len(edges) > 0 && !slices.ContainsFunc(edges, func(e Edge) bool { return !e.OnlyProgram() })
}

// isOtherProgram reports whether an event is about a process that the acknowledgement of an alert does not cover. That
// covers the program which the alert has shown for the call, in the processes that its workloads were running by then.
func (a *Alert) isOtherProgram(event *Alert) bool {
	e, d := edgeOf(event), a.Details
	if !e.OnlyProgram() || !a.acknowledged() {
		return false
	}
	listsAll := len(d.Workloads) > 0 && len(d.Workloads) < maxWorkloads
	if listsAll && !slices.Contains(d.Workloads, event.Client.Workload) {
		return true
	}
	wasRunning := !event.processStarted.IsZero() && !event.processStarted.After(d.Acked)
	return !slices.ContainsFunc(d.Edges, func(o Edge) bool {
		isShown := e.same(o) && isForeign(o.Process) && o.Process.Command == e.Process.Command
		return isShown && (wasRunning || o.Process.PID == e.Process.PID)
	})
}

// maxProgramAlerts limits the open alerts of a client beyond which another program on the same call gets none of its own.
const maxProgramAlerts = 8

// hidesProgram reports whether the alert would not name the program of an edge, because it shows another for that call.
func (a *Alert) hidesProgram(e Edge) bool {
	return e.OnlyProgram() && slices.ContainsFunc(a.Details.Edges, func(o Edge) bool {
		return e.same(o) && isForeign(o.Process) && o.Process.Command != e.Process.Command
	})
}

// processName distinguishes the client process of an event from the others of its service.
func (a *Alert) processName() string {
	p := a.Client.Process
	return hashOf(fmt.Sprintln(a.Client.Workload, p.Command, p.PID), idLength)
}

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
