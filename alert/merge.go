package alert

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// mergeEvent merges a duplicate into the alert, except for counts and edges.
func (a *Alert) mergeEvent(o *Alert) {
	a.Details.FirstLetThrough, a.Details.LastLetThrough = a.events().with(o.events()).letThrough()
	a.First = ordered.Earlier(a.First, o.First)
	a.Last = ordered.Later(a.Last, o.Last)
	a.Verdict = max(a.Verdict, o.Verdict) // if some connections passed and others were stopped, report that they passed
	if o.Severity.rank() > a.Severity.rank() {
		a.Severity = o.Severity
		a.Kind = o.Kind
		a.Technique = o.Technique
		a.Breaks = o.Breaks
		a.Violated = o.Violated
	}
	d := a.Details
	for _, w := range append([]string{o.Client.Workload}, o.Details.Workloads...) {
		if w != "" && !slices.Contains(d.Workloads, w) && len(d.Workloads) < maxWorkloads {
			d.Workloads = append(d.Workloads, w)
		}
	}
	d.AddAffected(o.Details.Affected...)
	for _, f := range o.Details.Frames {
		d.addFrame(f)
	}
	if len(o.Details.Changes) > 0 {
		d.Changes = o.Details.Changes
	}
	if isForeign(o.Client.Process) && !isForeign(a.Client.Process) && a.Client.Service == o.Client.Service {
		a.Client = o.Client // the replica that runs the program
	}
	a.Client.Process = preferRunning(a.Client.Process, o.Client.Process)
	if o.Details.Sweep {
		d.Sweep = true
		a.Server = o.Server
		a.Advice = o.Advice
		d.Advice = o.Details.Advice
	}
	d.ByNodeRule = d.ByNodeRule || o.Details.ByNodeRule
	d.Version = cmp.Or(o.Details.Version, d.Version)
}

// preferRunning returns first, unless first is unknown or had exited before it was looked up. In that case it returns
// second, if there is one. A program that was not in the image precedes all others.
func preferRunning(first, second *flow.Process) *flow.Process {
	running := first != nil && first.Command != ""
	isWorse := isForeign(second) && !isForeign(first)
	if running && !isWorse || second == nil {
		return first
	}
	return second
}

// join merges a related alert, from another node or for another port.
func (a *Alert) join(o *Alert) {
	a.mergeEvent(o)
	if a.Count == 0 { // the local copy exists only to record an acknowledgement, mute or response
		a.Node = o.Node
	}
	a.Time = ordered.Later(a.Time, o.Time)
	d := a.Details
	d.Acked = ordered.Later(d.Acked, o.Details.Acked)
	d.Muted = ordered.Later(d.Muted, o.Details.Muted)
	if o.Details.Ended.After(d.Ended) {
		a.end(o.Details.Ended, o.Reason, o.Advice)
	}
	for _, e := range o.Details.Edges {
		d.join(e)
	}
	d.Responses = append(slices.Clone(d.Responses), o.Details.Responses...)
	d.More += o.Details.More
	switch {
	case a.isConnection():
		a.Count = d.count()
	case a.Kind == LateralMovement:
		a.Count = uint64(len(d.Edges))
	case a.Kind == PortScan: // both ends may have reported the scan, so the counts are not added
		a.Ports = max(a.Ports, o.Ports, len(d.Edges))
		if o.Server.Service == severalServers || slices.ContainsFunc(d.Edges, func(e Edge) bool { return e.Server != d.Edges[0].Server }) {
			a.Server = Party{Service: severalServers}
		}
		a.Count = max(a.Count, o.Count, uint64(len(d.Edges)))
	default:
		a.Count += o.Count
	}
}

// join merges e into a matching edge, or adds it.
func (d *Details) join(e Edge) {
	i := slices.IndexFunc(d.Edges, e.same)
	if i < 0 {
		if len(d.Edges) < maxEdges {
			d.Edges = append(d.Edges, e)
		} else {
			d.More++
		}
		return
	}
	d.Edges[i].merge(e)
}

// merge adds the connections of o, which is the same edge.
func (e *Edge) merge(o Edge) {
	for end := range e.by {
		e.by[end] += o.by[end]
	}
	// Both ends may report the same connections, so the higher count applies.
	reported := e.by[0] + max(e.by[policy.Egress], e.by[policy.Ingress])
	e.Count = max(e.Count, o.Count, reported)
	e.FirstLetThrough, e.LastLetThrough = e.events().with(o.events()).letThrough()
	hasNewerCause := !o.causeEnded && (e.causeEnded || o.Last.After(e.Last))
	if hasNewerCause {
		e.causeEnded = false
		e.Quarantined = o.Quarantined
		e.AlsoQuarantined = o.AlsoQuarantined
		e.DeniedByRule = o.DeniedByRule
		e.NameMissed = o.NameMissed
	}
	e.First = ordered.Earlier(e.First, o.First)
	e.Last = ordered.Later(e.Last, o.Last)
	e.Verdict = max(e.Verdict, o.Verdict)
	e.AppProtocol = cmp.Or(e.AppProtocol, o.AppProtocol)
	if o.Until != "" {
		e.Until = o.Until
		e.Change = o.Change
	}
	e.Process = preferRunning(e.Process, o.Process)
	e.addClients(o.Clients.List())
}
