package query

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/historystore"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/removednodes"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// lostPart is the part of a page that no node of the cluster has: the history of removed nodes, and what has expired on
// the others. The store has its rows. Where it does not, the summaries of removed nodes have their protection, and
// everything else is a gap.
type lostPart struct {
	filter *history.Filter
	nodes  historystore.Nodes
	lives  []removednodes.Life // that have ended, among those nodes

	historystore.Answer
	failed  bool // the store did
	exports map[string][]historystore.Export
}

// readLost reads the part for one name or [api.AllNodes]. oldest has [api.Records.Oldest] of the nodes that have answered.
func (q *Service) readLost(ctx context.Context, filter *history.Filter, node string, oldest map[string]time.Time) *lostPart {
	p := &lostPart{filter: filter, nodes: historystore.Nodes{Before: map[string]time.Time{}}, exports: map[string][]historystore.Export{}}
	if node != api.AllNodes {
		p.nodes.Only = node
	}
	selected := func(name string) bool { return node == api.AllNodes || node == name }

	members, wanted := q.memberNames(), filter.Removed
	for name := range members {
		switch {
		case !selected(name):
		case oldest[name].After(filter.Since):
			p.nodes.Before[name] = oldest[name]
			wanted = wanted || filter.Newest || filter.Page.Before(oldest[name])
		default:
			p.nodes.Before[name] = time.Time{}
		}
	}
	for _, life := range q.RemovedNodes.Ended() {
		if selected(life.Node) && life.Overlaps(filter.Since) && !(filter.Removed && members[life.Node]) {
			p.lives = append(p.lives, life)
		}
	}

	if q.HistoryStore != nil && (wanted || len(p.lives) > 0 || node != api.AllNodes && !members[node]) {
		var err error
		p.Answer, err = q.HistoryStore.Read(ctx, filter, p.nodes)
		p.failed = err != nil // the status has the error
	}
	for _, e := range p.Exports {
		p.exports[e.Node] = append(p.exports[e.Node], e)
	}
	return p
}

// memberNames returns the nodes that are not removed.
func (q *Service) memberNames() map[string]bool {
	alive, missing := q.Hub.Nodes()
	out := map[string]bool{}
	for _, m := range missing {
		out[m.Node] = true
	}
	for _, node := range alive {
		out[node] = true
	}
	return out
}

// isRemoved reports whether a name is that of a removed node, and not a member or a typo.
func (q *Service) isRemoved(node string, p *lostPart) bool {
	if node == api.AllNodes || q.memberNames()[node] {
		return false
	}
	stored := len(p.Exports)+len(p.Calls)+len(p.Protection)+len(p.Changes) > 0 || !p.filter.Page.IsZero()
	return stored || slices.ContainsFunc(q.RemovedNodes.Ended(), func(l removednodes.Life) bool { return l.Node == node })
}

// span includes both of its ends. It is empty if last is not after first.
type span struct{ first, last time.Time }

// without returns the parts of s outside of another span.
func (s span) without(other span) (out []span) {
	if !other.last.After(other.first) {
		return []span{s}
	}
	if s.first.Before(other.first) {
		out = append(out, span{s.first, ordered.Earlier(s.last, other.first)})
	}
	if s.last.After(other.last) {
		out = append(out, span{ordered.Later(s.first, other.last), s.last})
	}
	return out
}

// stored returns the time in which the store has all rows of a life.
func (p *lostPart) stored(life *removednodes.Life) (s span) {
	if life.Expired() && len(p.Exports) > 0 { // the store has these nodes as far back as it has any
		first := slices.MinFunc(p.Exports, func(a, b historystore.Export) int { return a.First.Compare(b.First) })
		return span{first.First, life.Seen}
	}
	for _, e := range p.exports[life.Node] {
		if e.Born.Equal(life.Born) {
			s.first, s.last = e.Complete(p.filter.Kind)
		}
	}
	return s
}

// addPeriods adds the summarized protection that the store lacks.
func (p *lostPart) addPeriods(page *history.Page[api.ProtectionPeriod]) {
	for i := range p.lives {
		stored := p.stored(&p.lives[i])
		for _, period := range p.lives[i].Periods() {
			for _, s := range (span{period.Time, period.Last}).without(stored) {
				period.Time, period.Last = s.first, s.last
				if p.filter.Period(&period) {
					page.Add(period)
				}
			}
		}
	}
}

// gapsWith returns the gaps of the page. reported are those of the nodes that have answered.
func (q *Service) gapsWith(p *lostPart, reported []api.Gap) []api.Gap {
	f := p.filter
	if !f.Page.IsZero() && !p.failed {
		return reported
	}

	var lost []api.Gap
	add := func(to *[]api.Gap, g api.Gap, stored span) {
		for _, s := range (span{g.Time, g.Last}).without(stored) {
			g.Time, g.Last = s.first, s.last
			if f.Gap(&g) {
				g.Time, g.Last = ordered.Later(g.Time, f.Since), ordered.Earlier(g.Last, f.Until)
				*to = append(*to, g)
			}
		}
	}
	for _, g := range p.Gaps {
		add(&lost, g, span{})
	}
	for i := range p.lives {
		life := &p.lives[i]
		stored := p.stored(life)
		for _, g := range life.Gaps(f.Kind) {
			add(&lost, g, stored)
		}
		if f.Kind != api.RecordProtection && life.Born.After(f.Since) && q.RemovedNodes.IsFirst(life) {
			add(&lost, api.Gap{Last: life.Born, Node: life.Node, Reason: api.GapUnrecorded}, span{})
		}
	}
	for _, e := range p.Exports {
		before, isMember := p.nodes.Before[e.Node]
		if !e.Stopped && (!isMember || e.Last.Before(before)) && !q.RemovedNodes.Knows(e.Node, e.Born) {
			add(&lost, e.Tail(f.Kind, q.Config.History.Interval), span{})
		}
	}

	var out []api.Gap
	for _, g := range reported {
		if g.Reason == api.GapExpired {
			add(&out, g, p.storedOfMember(g.Node))
		} else {
			out = append(out, g)
		}
	}
	for node, before := range p.nodes.Before {
		if !f.Page.IsZero() && !before.IsZero() { // the first page has left this to the store
			add(&out, api.Gap{Last: before, Node: node, Reason: api.GapExpired}, span{})
		}
	}
	return append(out, history.FoldGaps(lost)...)
}

// storedOfMember returns the time in which the store has contributed all rows of a node's current history.
func (p *lostPart) storedOfMember(node string) (s span) {
	if list := p.exports[node]; len(list) > 0 {
		latest := slices.MaxFunc(list, func(a, b historystore.Export) int { return a.Born.Compare(b.Born) })
		s.first, s.last = latest.Complete(p.filter.Kind)
		s.last = ordered.Earlier(s.last, p.nodes.Before[node])
	}
	return s
}

// removedIn returns the nodes that a page names in periods and gaps, and that cannot be asked any more.
func (q *Service) removedIn(page api.Records) (out []string) {
	for _, p := range page.Protection {
		out = append(out, p.Node)
	}
	for _, g := range page.Gaps {
		out = append(out, g.Node)
	}
	members := q.memberNames()
	return slices.DeleteFunc(ordered.Union(out), func(node string) bool { return members[node] })
}
