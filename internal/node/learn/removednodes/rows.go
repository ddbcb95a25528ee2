package removednodes

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// afterSummary is the state of a service between the last summary of its node and the node's removal.
var afterSummary = unconfirmed("its node did not answer, and was then removed")

// Expired reports whether a life stands for all that have expired.
func (l *Life) Expired() bool { return l.Node == expiredNodes }

// end returns the last time at which the node may have run a workload.
func (l *Life) end() time.Time { return ordered.Later(l.Seen, l.Summary.Until) }

// Overlaps reports whether a life can have a period or a gap from a time on.
func (l *Life) Overlaps(since time.Time) bool { return !l.end().Before(since) }

// Periods returns the protection of the services on the node. The periods name no workload.
func (l *Life) Periods() (out []api.ProtectionPeriod) {
	add := func(service string, s state, first, last time.Time) {
		out = append(out, api.ProtectionPeriod{Time: first, Last: last, Node: l.Node, Service: service,
			Protection: s.Protection, Mode: s.Mode, Ingress: s.Ingress, Egress: s.Egress, AnyClient: s.AnyClient})
	}
	s, running := &l.Summary, slices.Clone(l.Services)
	for _, r := range s.Runs {
		add(r.Service, s.States[r.State], timeOf(r.First), timeOf(r.Last))
		if r.Last >= s.Until.UnixMilli() {
			running = append(running, r.Service)
		}
	}
	if from := cmp.Or(s.Until, l.First); l.Seen.After(from) {
		for _, service := range ordered.Union(running) {
			if service != "" {
				add(service, afterSummary, from, l.Seen)
			}
		}
	}
	return out
}

// Gaps returns the periods in which rows of a kind have gone with the node.
func (l *Life) Gaps(kind string) (out []api.Gap) {
	add := func(service, reason string, first, last time.Time) {
		out = append(out, api.Gap{Time: first, Last: last, Node: l.Node, Service: service, Reason: reason})
	}
	s := &l.Summary
	switch {
	case l.Expired():
		add("", api.GapExpired, time.Time{}, l.Seen)
	case s.Until.IsZero() && !l.Born.IsZero(), slices.Contains(l.Services, ""):
		add("", api.GapRemoved, cmp.Or(s.Until, l.First), l.end())
	}
	if l.First.Before(s.From) {
		add("", api.GapExpired, l.First, s.From)
	}
	for _, g := range s.Gaps {
		add("", g.Reason, g.Time, g.Last)
	}
	if kind == api.RecordProtection {
		return out
	}

	index := map[string]int{} // in out
	for _, p := range l.Periods() {
		if i, known := index[p.Service]; known {
			out[i].Time, out[i].Last = ordered.Earlier(out[i].Time, p.Time), ordered.Later(out[i].Last, p.Last)
		} else {
			index[p.Service] = len(out)
			add(p.Service, api.GapRemoved, p.Time, p.Last)
		}
	}
	return out
}
