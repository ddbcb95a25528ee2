package trace

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// decided returns how long to wait for further events, and whether the outcome of the probe is known.
func (t *Trace) decided(events []traceEvent) (wait time.Duration, known bool) {
	got := t.summarize(events)
	for _, s := range append(got.Steps[:], got.Node) {
		if s.Fate == Dropped {
			return 0, true
		}
	}
	switch {
	case t.to == nil && got.Steps[AtClientGuard].Fate == Passed:
		return traceNode, true
	case t.to != nil && got.Steps[AtServer].Fate == Passed && got.Steps[AtServer].Table != "":
		return lateEventsWait, true
	}
	return 0, false
}

// summarize converts events into one step for each stage.
func (t *Trace) summarize(events []traceEvent) Traced {
	var out Traced
	if t.to == nil {
		out.Steps[AtServerGuard].Fate = NotHere
		out.Steps[AtServer].Fate = NotHere
	}
	var path [onNode + 1][]traceEvent
	for _, e := range events {
		path[e.stage] = append(path[e.stage], e)
	}
	for s := range out.Steps {
		if len(path[s]) > 0 {
			out.Steps[s] = stepOf(path[s])
		}
	}
	t.passMissingGuards(&out)
	if len(path[onNode]) > 0 {
		out.Node = stepOf(path[onNode])
	}
	out.Backend = t.translatedServer(path[onNode])
	if out.Node.Fate == Dropped && strings.HasPrefix(out.Node.Table, nft.FamilyINet.String()+" "+nodefilter.GroupTable) {
		// The node's group tables enforce a part of the client's policy, so report the drop as the client's.
		out.Steps[AtClient] = out.Node
		out.Steps[AtClientGuard] = Step{}
		out.Node = Step{}
	}
	out.BackendDenied = out.Node.Fate == Dropped && out.Node.Table == nft.FamilyINet.String()+" "+nodefilter.BackendTable
	return out
}

// passMissingGuards completes the steps of the workloads that have no guard, as on some kernels. No event shows that the
// probe came by there, and nothing could drop it.
func (t *Trace) passMissingGuards(out *Traced) {
	if out.Steps[AtClient].Fate == Passed && !t.watches(AtClientGuard) {
		out.Steps[AtClientGuard].Fate = Passed
	}
	if t.to != nil && out.Steps[AtServer].Fate != NotReached && !t.watches(AtServerGuard) {
		out.Steps[AtServerGuard].Fate = Passed
	}
}

// watches reports whether a chain turns tracing on at a stage.
func (t *Trace) watches(stage Stage) bool {
	return slices.ContainsFunc(t.parts, func(p tracePart) bool { return slices.Contains(slices.Collect(maps.Values(p.chainStages)), stage) })
}

// translatedServer returns the first destination in the events that differs from the probe's server. It returns the zero
// address if the node did not translate the probe.
func (t *Trace) translatedServer(events []traceEvent) netip.Addr {
	for _, e := range events {
		if e.dest.IsValid() && e.dest != t.probe.Server {
			return e.dest
		}
	}
	return netip.Addr{}
}

// stepOf summarizes the events of one stage. They include the event of the rule that turned tracing on.
func stepOf(path []traceEvent) Step {
	step := Step{Fate: Passed}
	use := func(e traceEvent) {
		step.Table = e.table
		step.Chain = e.chain
		step.Rule = e.rule.Text
		step.Comment = e.rule.Comment
	}
	for _, e := range path {
		// A rule that defers to another chain does not replace the rule that decided.
		defers := step.Rule != "" && e.rule.Comment == ruleset.FilteredElsewhere
		switch {
		case e.dropped:
			step.Fate = Dropped
			step.Rejected = strings.Contains(e.rule.Text, ruleset.RejectText)
			use(e)
			return step
		case e.ours && !bookkeeping(e.chain) && !defers:
			use(e)
			step.Alerted = alerted(e.rule)
		}
	}
	return step
}

// bookkeeping reports whether a chain only records and logs packets that another chain allowed.
func bookkeeping(chain string) bool {
	suffixes := []string{"_seen", "_udp", "_reply", "_new", "_ping", "_alert", "_wide"}
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(chain, suffix) })
}

// alerted reports whether a rule accepts packets that enforce mode would deny.
func alerted(r nft.Rule) bool {
	acceptsDenied := strings.Contains(r.Text, "@denied_") && strings.HasSuffix(r.Text, " accept")
	return acceptsDenied || strings.HasSuffix(r.Text, "_alert")
}
