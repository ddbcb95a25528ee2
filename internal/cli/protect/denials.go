package protect

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// A segmentation test causes hundreds of denials, so they get only a few lines.
const (
	maxSingleCalls = 3 // up to this many are listed with their reasons and commands
	maxClients     = 5 // that get a line otherwise
	maxServers     = 2 // that such a line names
	maxSweeps      = 3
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
		sweep := rollout.Sayf("%s tried %s that policy denies", r.Facts.Words.End(client), cli.Plural(len(sweeps[id]), "port", "ports"))
		if r.Facts.CanCutOff(id) {
			sweep = rollout.Sayf("%s; to cut it off: %s", sweep, r.Facts.Suggest(advice.Quarantine, command.Quarantine(id), client))
		}
		out.Sweeps = append(out.Sweeps, r.invoked(sweep))
	}

	out.Total = len(unnamed)
	denied := slices.DeleteFunc(slices.Clone(unnamed), rollout.Denial.OfTrial)
	if len(denied) > maxSingleCalls {
		all := r.byClient(denied)
		out.Clients = all[:min(len(all), maxClients)]
		out.MoreClients = len(all) - len(out.Clients)
	}

	var ofTrials []advice.Advice
	for _, d := range rollout.FirstDenials(unnamed) {
		times, alsoPassed := d.Times()
		out.Calls = append(out.Calls, Decision{
			Call:       r.edgeText(d.Edge),
			Passed:     d.Passed,
			Times:      times,
			AlsoPassed: alsoPassed,
			Last:       d.Last,
			Detail:     len(out.Clients) > 0 && !d.OfTrial(),
			Reason:     r.env.Platform().Invoked(d.Reason),
			Advice:     r.invokedAdvice(d.Advice...),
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

// byClient sums up some denials for each client, in the order of its first one.
func (r *run) byClient(denials []rollout.Denial) (out []ClientCalls) {
	servers := map[string][]string{}
	for _, d := range denials {
		i := slices.IndexFunc(out, func(c ClientCalls) bool { return c.Client == d.Client })
		if i < 0 {
			i, out = len(out), append(out, ClientCalls{Client: d.Client})
		}
		out[i].Calls++
		out[i].Attack = out[i].Attack || d.Attack
		if d.Passed {
			out[i].Passed++
		}
		if server := r.Facts.Words.End(d.Server); !slices.Contains(servers[d.Client], server) {
			servers[d.Client] = append(servers[d.Client], server)
		}
	}

	for i, c := range out {
		text := fmt.Sprintf("%s: %s to %s", r.Facts.Words.End(c.Client), cli.Plural(c.Calls, "call", "calls"), count.List(servers[c.Client], maxServers))
		if c.Passed > 0 {
			text += fmt.Sprintf(", of which %d passed", c.Passed)
		}
		if c.Attack {
			text += "; an alert indicates an attack"
		}
		out[i].Summary = text
	}
	return out
}
