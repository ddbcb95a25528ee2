package alertcmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// maxNames limits the workloads and clients that a sentence names.
const maxNames = 20

// quarantineName returns the name of a quarantine's service or workload. known are workloads that may include it.
func quarantineName(p cli.Platform, q api.Quarantine, known []api.QuarantinedWorkload) string {
	if q.Kind == api.QuarantineOfService {
		return p.Name(q.Name)
	}
	if i := slices.IndexFunc(known, func(w api.QuarantinedWorkload) bool { return w.Name == q.Name }); i >= 0 {
		return cli.ShownWorkload(p, q.Name, known[i].Service)
	}
	return q.Name
}

func quarantineNames(p cli.Platform, r api.QuarantineResult) []string {
	return cli.Names(r.Quarantines, func(q api.Quarantine) string { return quarantineName(p, q, r.Workloads) })
}

// splitNames returns the names of the targets that a request changes, and of those for which a lift finds no quarantine.
func splitNames(p cli.Platform, r api.QuarantineResult) (changed, notFound []string) {
	for _, q := range r.Quarantines {
		if name := quarantineName(p, q, r.Workloads); slices.Contains(r.NotFound, q.Name) {
			notFound = append(notFound, name)
		} else {
			changed = append(changed, name)
		}
	}
	return changed, notFound
}

// PrintQuarantine prints the result of "quarantine" with an argument. The command prints its two parts around the prompt.
func PrintQuarantine(v cli.View, r QuarantineResult) {
	printQuarantinePreview(v, r.QuarantineResult)
	if !r.DryRun {
		printQuarantineOutcome(v, r)
	}
}

// printQuarantinePreview says what a request covers, and who loses it.
func printQuarantinePreview(v cli.View, r api.QuarantineResult) {
	changed, notFound := splitNames(v.Platform, r)
	if len(notFound) > 0 {
		v.Prose("No quarantine to lift: %s.", count.List(notFound, maxNames))
	}
	if len(changed) == 0 {
		return
	}

	subject := count.List(changed, maxNames)
	if r.Lifted {
		v.Prose("The policies and the mode of %s will apply again.", subject)
		if len(r.Ended) > 0 {
			v.Prose("This also lifts the quarantines of its ended %ss: %s.", workloadTerm(v.Platform), count.List(r.Ended, maxNames))
		}
		return
	}

	if r.Quarantines[0].Kind == api.QuarantineOfService {
		running := cli.Names(r.Workloads, func(w api.QuarantinedWorkload) string { return cli.ShownWorkload(v.Platform, w.Name, w.Service) })
		subject += " (" + count.List(append(running, "every new replica"), maxNames) + ")"
	}
	v.Prose("%s will reach nothing.", subject)
	if len(r.Clients) == 0 {
		v.Prose("No client was seen to call it.")
	} else {
		clients := cli.Names(r.Clients, func(c string) string { return cli.PeerName(v.End(c)) })
		v.Prose("These clients lose it: %s.", count.List(clients, maxNames))
	}
	if r.Spared > 0 {
		v.Prose("%s connected.", cli.Plural(r.Spared, "other replica stays", "other replicas stay"))
	}
	printFronts(v, r.Fronts)
}

// printFronts says what becomes of the calls that Kubernetes Services would send to the workloads.
func printFronts(v cli.View, fronts []api.QuarantinedFront) {
	for _, f := range fronts {
		if f.Problem == "" {
			v.Prose("Service %s will send its calls to the other replicas; %d in %d connect a second or more later.", f.Name, f.Quarantined, f.Backends)
			continue
		}
		v.Prose("Service %s can still send %d in %d calls to it, and those fail: %s.", f.Name, f.Quarantined, f.Backends, f.Problem)
		if f.Detach != "" {
			v.Verbatim("To take it out of the Service, still in quarantine: ", f.Detach)
		}
	}
}

// printQuarantineOutcome ends with the command that lifts a new quarantine.
func printQuarantineOutcome(v cli.View, r QuarantineResult) {
	changed, _ := splitNames(v.Platform, r.QuarantineResult)
	names, first := count.List(changed, maxNames), r.Quarantines[0]
	switch {
	case len(changed) == 0:
		v.Prose("Nothing was released.")
	case r.Complete && r.Lifted:
		v.Prose("Released: %s.", names)
	case r.Complete && first.Until.IsZero():
		v.Prose("In quarantine: %s.", names)
	case r.Complete:
		v.Prose("In quarantine until %s: %s.", cli.Date(first.Until), names)
	}

	label := "To release it: "
	if first.Alert != "" {
		label = "To release it, acknowledge the alert, or run: "
	}
	for _, x := range r.Advice {
		if x.Purpose == advice.Release {
			v.Verbatim(label, x.Command)
		}
	}
}

// PrintQuarantines prints the result of "quarantine" without an argument.
func PrintQuarantines(v cli.View, list []ListedQuarantine) {
	if len(list) == 0 {
		v.Prose("Nothing is in quarantine.")
		return
	}
	var rows [][]string
	for _, q := range list {
		rows = append(rows, []string{quarantineName(v.Platform, q.Quarantine, q.Workloads), q.Kind, cli.Age(q.Since), quarantineEnd(q.Quarantine), q.State})
	}
	v.Table("NAME KIND AGE ENDS STATE", rows)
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
		ends = append(ends, "with its automatic response")
	}
	return cmp.Or(strings.Join(ends, ", or "), "when lifted")
}
