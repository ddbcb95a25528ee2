package protect

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// printConclusion prints the totals, and ends with the command to run next.
func (r *run) printConclusion() {
	r.printBlockers()
	r.printNotes()

	// A service that is not enforced blocks nothing, so its excess is no news.
	enforced, excess := 0, 0
	for _, s := range r.Report.Services {
		if s.Protected() {
			enforced++
			excess += min(s.Excess, 1)
		}
	}
	out := r.out()
	measured := enforced > 0 && r.Report.Pairs != nil
	if measured && r.Report.Pairs.All > 0 && (r.IsSettled() || r.Opts.Details) {
		hasExcess := slices.ContainsFunc(r.Report.Services, func(s *rollout.Service) bool { return s.Excess > 0 })
		out.Prose("%s", exposure.Summary(*r.Report.Pairs, hasExcess))
	}

	totals := fmt.Sprintf("%d of %s enforced", enforced, cli.Plural(len(r.Report.Services), "service is", "services are"))
	if all := r.Report.Services; len(all) == 1 && enforced == 0 {
		totals = r.env.Show(all[0].Name) + " is not enforced yet"
	}
	if measured && excess > 0 {
		totals += "; " + cli.Plural(excess, "has", "have") + " excess permissions"
	} else if measured && r.Report.Done {
		totals += "; none has excess permissions"
	}
	if n := len(r.Report.Denials); n > 0 {
		totals += "; " + cli.Plural(n, "denial is", "denials are") + " open"
	}
	out.Prose("%s", totals)

	if r.Report.Done {
		if excess > 0 && slices.ContainsFunc(r.Report.Questions, func(q api.Question) bool { return r.isPrinted(q.ID) }) {
			out.Prose("to remove the excess, answer the questions above")
		}
		out.Verbatim("next: ", r.followUp(measured && excess > 0).String())
		return
	}
	if text := r.precondition(); text != "" {
		out.Prose("%s", text)
	}
	r.printNext()
}

// followUp returns the command to run once no step remains. It is not in the report, where scripts take the absence
// of a next command for the end of the rollout.
func (r *run) followUp(excess bool) command.Command {
	c := command.Alerts()
	switch {
	case excess:
		c = command.Exposure()
	case r.closable && len(r.Report.Denials) == 0:
		return r.Command().Flag("--close")
	}
	if namespace := cmp.Or(r.Opts.Namespace, r.env.NamespaceFlag()); namespace != "" {
		return c.In(namespace)
	}
	return c.Flag("-A")
}

// runRareJobs is what to do while policies are being tried.
const runRareJobs = "let the application run through its rare jobs, so that alerts show what is missing"

// precondition returns the most important thing to do before the next run, or "" if that run can take a step as it is.
func (r *run) precondition() string {
	beganTrying := func(s *rollout.Step) bool {
		tries := s.Action == rollout.Try || s.Action == rollout.TryShadow || s.Action == rollout.TryNarrow
		return tries && s.State == rollout.Applied
	}
	stepRemains := slices.ContainsFunc(r.Report.Steps, func(s *rollout.Step) bool { return !s.Taken() })
	switch {
	case slices.ContainsFunc(r.Report.Steps, beganTrying):
		return runRareJobs
	case stepRemains && r.Report.HasBlocker(func(b rollout.Blocker) bool { return r.isPrinted(b.Question) }):
		return "to include the waiting services in this step, first answer the questions above"
	case stepRemains:
		return ""
	case r.Report.HasBlocker(func(b rollout.Blocker) bool { return b.Question != "" }):
		return "first answer the questions above"
	case r.Report.HasBlocker(func(b rollout.Blocker) bool { return b.Edge.Client != "" }):
		return "first allow or deny the calls above"
	case r.Report.HasBlocker(rollout.IsRestart):
		return "first wait for a rollout of the services above, or restart them"
	case r.Report.HasBlocker(func(b rollout.Blocker) bool { return len(b.Commands) > 0 && !b.IfGone }):
		return "first run the commands for the waiting services"
	case r.Report.HasBlocker(func(b rollout.Blocker) bool { return b.Risk == rollout.RiskTraffic }):
		return "first wait for more traffic"
	}
	return ""
}
