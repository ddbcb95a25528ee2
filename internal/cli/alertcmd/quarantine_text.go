package alertcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// maxNames limits the workloads and clients that a sentence names.
const maxNames = 20

// quarantineName returns the name of a quarantine's service or workload. known are workloads that may include it.
func (a *app) quarantineName(q api.Quarantine, known []api.QuarantinedWorkload) string {
	if q.Kind == api.QuarantineOfService {
		return a.ShowService(q.Name)
	}
	if i := slices.IndexFunc(known, func(w api.QuarantinedWorkload) bool { return w.Name == q.Name }); i >= 0 {
		return a.workloadName(known[i])
	}
	return q.Name
}

func (a *app) workloadName(w api.QuarantinedWorkload) string {
	return a.ShowWorkload(w.Name, w.Service)
}

func (a *app) quarantineNames(r api.QuarantineResult) []string {
	return cli.Names(r.Quarantines, func(q api.Quarantine) string { return a.quarantineName(q, r.Workloads) })
}

// printQuarantinePreview says what a request covers, and who loses it.
func (a *app) printQuarantinePreview(r api.QuarantineResult) {
	subject, out := count.List(a.quarantineNames(r), maxNames), a.Stdout()
	if r.Lifted {
		out.Prose("The policies and the mode of %s will apply again.", subject)
		return
	}

	if r.Quarantines[0].Kind == api.QuarantineOfService {
		subject += " (" + count.List(append(cli.Names(r.Workloads, a.workloadName), "every new replica"), maxNames) + ")"
	}
	out.Prose("%s will reach nothing.", subject)
	if len(r.Clients) == 0 {
		out.Prose("No client was seen to call it.")
	} else {
		out.Prose("These clients lose it: %s.", count.List(a.ShowAll(r.Clients), maxNames))
	}
	if r.Spared > 0 {
		out.Prose("%s connected.", cli.Plural(r.Spared, "other replica stays", "other replicas stay"))
	}
}

// printQuarantineResult ends with the command that lifts a new quarantine.
func (a *app) printQuarantineResult(r api.QuarantineResult, complete bool) {
	names, first, out := a.quarantineNames(r), r.Quarantines[0], a.Stdout()
	switch {
	case complete && r.Lifted:
		out.Prose("Released: %s.", count.List(names, maxNames))
	case complete && first.Until.IsZero():
		out.Prose("In quarantine: %s.", count.List(names, maxNames))
	case complete:
		out.Prose("In quarantine until %s: %s.", cli.Date(first.Until), count.List(names, maxNames))
	}

	switch {
	case r.Lifted:
	case first.Alert != "":
		out.Prose("To release it, acknowledge the alert, or run: %s", command.Release(first.Alert))
	default:
		for _, name := range names {
			out.Prose("To release it: %s", command.Release(name))
		}
	}
}

// quarantineError returns an error that names the workloads whose nodes do not confirm a request, or nil.
func (a *app) quarantineError(r api.QuarantineResult) error {
	state := "is not cut off completely, although its quarantine is set"
	if r.Lifted {
		state = "is not released"
	}

	var lines []string
	for _, w := range r.Workloads {
		if w.Problem != "" {
			lines = append(lines, fmt.Sprintf("%s %s: %s", a.workloadName(w), state, w.Problem))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if others := len(r.Workloads) - len(lines); others > 0 {
		lines = append(lines, "the change applies to "+cli.Plural(others, "other workload", "other workloads"))
	}
	return cli.Refused("%s", strings.Join(lines, "\n"))
}

// listQuarantines prints the quarantines of the selected namespace or project.
func (a *app) listQuarantines(ctx context.Context) error {
	all, err := a.Client().Quarantines(ctx)
	if err != nil {
		return err
	}
	a.WarnMissing(api.Coverage{Missing: all.Missing})
	list := slices.DeleteFunc(all.Quarantines, func(q api.Quarantine) bool {
		return !a.InNamespace(append(cli.Names(q.Workloads, func(w api.QuarantinedWorkload) string { return w.Service }), q.Name)...)
	})

	return a.Print(list, func() {
		if len(list) == 0 {
			a.Stdout().Prose("Nothing is in quarantine.")
			return
		}
		var rows [][]string
		for _, q := range list {
			rows = append(rows, []string{a.quarantineName(q, q.Workloads), q.Kind, cli.Age(q.Since), quarantineEnd(q), a.quarantineState(q)})
		}
		a.Table("NAME KIND AGE ENDS STATE", rows)
	})
}

func quarantineEnd(q api.Quarantine) string {
	var ends []string
	if !q.Until.IsZero() {
		ends = append(ends, cli.Date(q.Until))
	}
	if q.Alert != "" {
		ends = append(ends, "with alert "+q.Alert)
	}
	if q.Reason != "" {
		ends = append(ends, "with its response")
	}
	return cmp.Or(strings.Join(ends, ", or "), "when lifted")
}

func (a *app) quarantineState(q api.Quarantine) string {
	for _, w := range q.Workloads {
		if w.Problem != "" {
			return a.workloadName(w) + " is not cut off completely: " + w.Problem
		}
	}
	switch {
	case a.Backend != nil && a.Backend.IsTeam():
		return "only administrators can see it"
	case len(q.Workloads) == 0:
		return "not running"
	}
	return cmp.Or(q.Reason, cli.Plural(len(q.Workloads), "workload is", "workloads are")+" cut off")
}
