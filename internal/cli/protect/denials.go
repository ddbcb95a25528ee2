package protect

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// decisions returns the denials that no blocker names, with one sentence for those of each sweep.
func (r *run) decisions() (out Decisions) {
	var unnamed []rollout.Denial
	sweeps := map[string][]rollout.Denial{} // by alert
	for _, d := range r.Report.Denials {
		switch {
		case d.Sweep != "" && !d.OfTrial():
			sweeps[d.Sweep] = append(sweeps[d.Sweep], d)
		case !r.Report.HasBlocker(func(b rollout.Blocker) bool { return rollout.SameEdge(b.Edge, d.Edge) }):
			unnamed = append(unnamed, d)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(sweeps)) {
		client := sweeps[id][0].Client
		out.Sweeps = append(out.Sweeps, r.invoked(rollout.Sayf("%s tried %s that no policy allows; to cut it off: %s",
			r.Facts.Words.End(client), cli.Plural(len(sweeps[id]), "port", "ports"), r.Facts.Suggest(advice.Quarantine, command.Quarantine(id), client))))
	}

	out.Total = len(unnamed)
	var ofTrials []advice.Advice
	for _, d := range rollout.FirstDenials(unnamed) {
		out.Calls = append(out.Calls, Decision{
			Call:   r.edgeText(d.Edge),
			Passed: d.Passed,
			Times:  d.Times(),
			Last:   d.Last,
			Reason: r.env.Platform().Invoked(d.Reason),
			Advice: r.invokedAdvice(d.Advice...),
		})
		if d.KeptByTrial() && !r.Facts.Team && d.Advice[0].Purpose == advice.Allow {
			ofTrials = append(ofTrials, d.Advice[0])
		}
	}

	if more := out.Total - len(out.Calls); more > 0 {
		out.More = r.invoked(rollout.Sayf("To list %d more calls of these clients: %s", more, rollout.Inspect("bulkhead review")))
	}
	if len(ofTrials) > 1 {
		out.Trial = r.invoked(rollout.Sayf("To allow the %d calls that services made in a trial: %s", len(ofTrials), joined(ofTrials)))
	}
	return out
}
