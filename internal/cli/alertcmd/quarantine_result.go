package alertcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// QuarantineResult is the result of "quarantine" with an argument.
type QuarantineResult struct {
	api.QuarantineResult
	DryRun   bool            `json:"dryRun,omitempty"`
	Complete bool            `json:"complete,omitempty"` // the nodes of all workloads have confirmed the change
	Advice   []advice.Advice `json:"advice,omitempty"`   // the commands that lift new quarantines, and that take their pods out of Services
}

func quarantineResultOf(p cli.Platform, r api.QuarantineResult) QuarantineResult {
	hasProblem := func(w api.QuarantinedWorkload) bool { return w.Problem != "" }
	out := QuarantineResult{QuarantineResult: r, Complete: !slices.ContainsFunc(r.Workloads, hasProblem)}
	release := func(name string, services ...string) {
		line := p.Invoked(command.Release(name).String())
		out.Advice = append(out.Advice, advice.Advice{Command: line, Purpose: advice.Release, Services: services})
	}

	if r.Lifted {
		return out
	}
	if id := r.Quarantines[0].Alert; id != "" {
		release(id, servicesOf(r.Workloads)...)
		out.Advice = append(out.Advice, detachAdvice(r)...)
		return out
	}
	for _, q := range r.Quarantines {
		services := []string{q.Name}
		if q.Kind != api.QuarantineOfService {
			services = servicesOf(slices.DeleteFunc(slices.Clone(r.Workloads), func(w api.QuarantinedWorkload) bool { return w.Name != q.Name }))
		}
		release(quarantineName(p, q, r.Workloads), services...)
	}
	out.Advice = append(out.Advice, detachAdvice(r)...)
	return out
}

// detachAdvice returns the commands that take quarantined pods out of the Services whose calls can still fail.
func detachAdvice(r api.QuarantineResult) (list []advice.Advice) {
	for _, f := range r.Fronts {
		isKnown := slices.ContainsFunc(list, func(x advice.Advice) bool { return x.Command == f.Detach })
		if f.Problem != "" && f.Detach != "" && !isKnown {
			services := cli.Names(r.Quarantines, func(q api.Quarantine) string { return q.Service })
			list = append(list, advice.Advice{Command: f.Detach, Purpose: advice.Detach, Services: services})
		}
	}
	return list
}

func servicesOf(workloads []api.QuarantinedWorkload) []string {
	return cli.Names(workloads, func(w api.QuarantinedWorkload) string { return w.Service })
}

// quarantineError returns an error that names the workloads whose nodes do not confirm a request, or nil.
func quarantineError(p cli.Platform, r api.QuarantineResult) error {
	state := "is not cut off completely, although its quarantine is set"
	if r.Lifted {
		state = "is not released"
	}

	var lines []string
	for _, w := range r.Workloads {
		if w.Problem != "" {
			lines = append(lines, fmt.Sprintf("%s %s: %s", cli.ShownWorkload(p, w.Name, w.Service), state, w.Problem))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if others := len(r.Workloads) - len(lines); others > 0 {
		lines = append(lines, "the change applies to "+cli.Plural(others, "other "+workloadTerm(p), "other "+workloadTerm(p)+"s"))
	}
	return cli.Refused("%s", strings.Join(lines, "\n"))
}

// ListedQuarantine is an element of the result of "quarantine" without an argument.
type ListedQuarantine struct {
	api.Quarantine
	State string `json:"state"` // whether its workloads are cut off, as a sentence
}

// listQuarantines prints the quarantines of the selected namespace or project.
func (a *app) listQuarantines(ctx context.Context) error {
	all, err := a.Client().Quarantines(ctx)
	if err != nil {
		return err
	}
	a.WarnMissing(api.Coverage{Missing: all.Missing})

	list := []ListedQuarantine{}
	for _, q := range all.Quarantines {
		if a.InNamespace(append(servicesOf(q.Workloads), q.Name, q.Service)...) {
			list = append(list, ListedQuarantine{q, a.quarantineState(q)})
		}
	}
	return cli.Render(a.Env, list, PrintQuarantines)
}

func (a *app) quarantineState(q api.Quarantine) string {
	p := a.Platform()
	for _, w := range q.Workloads {
		if w.Problem != "" {
			return cli.ShownWorkload(p, w.Name, w.Service) + " is not cut off completely: " + w.Problem
		}
	}
	switch {
	case a.Backend != nil && a.Backend.IsTeam():
		return "only administrators can see it"
	case len(q.Workloads) == 0:
		return "not running"
	}
	return cmp.Or(p.Invoked(q.Reason), cli.Plural(len(q.Workloads), workloadTerm(p)+" is", workloadTerm(p)+"s are")+" cut off")
}

func workloadTerm(p cli.Platform) string { return p.Choose("workload", "container") }
