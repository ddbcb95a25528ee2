package edgeshare

import (
	"cmp"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// call has what all nodes have published about one edge.
type call struct {
	id           string
	key          flow.Key
	descriptions []*part // sorted by node, so that every node combines them equally
	rows         []rowOf

	described, counted sum    // of the descriptions, and of the rows
	revision           uint64 // the [Index.revision] at which described last changed
}

// part is one entry of a node's state.
type part struct {
	gossip.Entry
	node  string
	calls []*call // those that it contributes to
}

type rowOf struct {
	block  *part
	counts counts
}

// sum combines the edges of several nodes.
type sum struct {
	edge    *flow.Edge // nil if none was accepted; immutable once it is current
	current bool
	remote  bool      // it includes an edge of another node
	skipped bool      // an edge was not accepted
	oldest  time.Time // the earliest last use, which becomes obsolete first
}

func (s *sum) add(e *flow.Edge) {
	if s.edge == nil {
		s.edge = &flow.Edge{Key: e.Key}
	}
	addTo(s.edge, e)
}

// admit notes whether an edge is accepted, and returns that.
func (s *sum) admit(e *flow.Edge, accepts func(*flow.Edge) bool) bool {
	if !accepts(e) {
		s.skipped = true
		return false
	}
	if s.edge == nil {
		s.oldest = e.Last
	}
	s.oldest = ordered.Earlier(s.oldest, e.Last)
	return true
}

// mayDiffer reports whether other rules for accepting edges may give another sum.
func (s *sum) mayDiffer(accepts func(*flow.Edge) bool) bool {
	return s.skipped || (s.edge != nil && !accepts(&flow.Edge{Key: s.edge.Key, Last: s.oldest}))
}

// addTo adds the edge of another node to total.
func addTo(total, e *flow.Edge) {
	client, server := plus(total.AtClient, e.AtClient), plus(total.AtServer, e.AtServer)
	process := total.Process
	total.Merge(e)
	total.AtClient, total.AtServer = client, server
	total.Process = cmp.Or(total.Process, process) // a row must not erase the user of a process that had ended
	total.Labelled = total.Labelled || e.Labelled
}

func plus(a, b flow.Tally) flow.Tally {
	more := numbersOf(&b)
	for i, n := range numbersOf(&a) {
		*n += *more[i]
	}
	a.Heard = max(a.Heard, b.Heard)
	return a
}

func decodeDescription(entry gossip.Entry) (flow.Edge, error) {
	e, err := flow.DecodeEdge(entry.Value)
	if err == nil && e.ID() != entry.Key {
		err = fmt.Errorf("it describes %q", e.ID())
	}
	return e, err
}

// sumDescriptions decodes and combines descriptions. Those of this node add no counts, which its graph has.
func (x *Index) sumDescriptions(parts []*part) sum {
	s := sum{current: true}
	for _, p := range parts {
		switch e, err := decodeDescription(p.Entry); {
		case err != nil:
			x.log.Debug("edge refused", "node", p.node, "edge", p.Key, "err", err)
		case !s.admit(&e, x.rules.Accepts):
		case p.node == x.node:
			s.add(detailsOf(&e))
		default:
			s.add(&e)
			s.remote = true
		}
	}
	return s
}

// describedLocked returns the sum of all descriptions of a call, or nil. The call may be nil.
func (x *Index) describedLocked(c *call) *flow.Edge {
	if c == nil {
		return nil
	}
	if !c.described.current {
		c.described = x.sumDescriptions(c.descriptions)
	}
	return c.described.edge
}

// totalLocked combines the descriptions and the rows of a call. It returns false if no other node has either.
func (x *Index) totalLocked(c *call) (flow.Edge, bool) {
	if !c.counted.current {
		c.counted = sum{current: true}
		var e flow.Edge
		for _, r := range c.rows {
			e = (row{c.key, r.counts}).edge()
			if c.counted.admit(&e, x.rules.Accepts) {
				c.counted.add(&e)
			}
		}
	}

	described, counted := x.describedLocked(c), c.counted.edge
	switch {
	case counted == nil && !c.described.remote:
		return flow.Edge{}, false
	case counted == nil || described == nil:
		return *cmp.Or(described, counted), true
	}
	total := *described
	total.Times = nil // merging sorts it in place; rows have no lists, so the others can be shared
	addTo(&total, counted)
	total.Times = described.Times
	return total, true
}
