package edgeshare

import (
	"bytes"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// Rules decide which edges are valid, and neither forgotten nor expired.
type Rules interface {
	Accepts(*flow.Edge) bool
	// ArchiveVersion changes whenever the result of Accepts may have changed.
	ArchiveVersion() uint64
}

// Index combines the published edges of all nodes. It decodes only those of calls that have changed, and only when they are
// needed. The gossip state limits its size. It is safe for concurrent use.
type Index struct {
	node  string
	rules Rules
	log   *slog.Logger

	mu           sync.Mutex
	sources      map[string]*source // by node
	calls        map[string]*call   // by edge ID
	summary      []byte             // of the gossip state at the last Sync
	rulesVersion uint64
	mixed        bool        // a node of an earlier release has a state
	revision     uint64      // counts the changes of descriptions and of mixed
	edges        []flow.Edge // the result of Edges; nil if it is outdated

	version atomic.Uint64
}

// source is the state of one node.
type source struct {
	version gossip.Version
	parts   map[string]*part // by key
}

// NewIndex returns the empty index of a node.
func NewIndex(node string, rules Rules, log *slog.Logger) *Index {
	return &Index{node: node, rules: rules, log: log, sources: map[string]*source{}, calls: map[string]*call{}}
}

// Sync applies the changes of the gossip state and of the rules.
func (x *Index) Sync(state *gossip.State) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.followRulesLocked()
	summary := state.Summary()
	if bytes.Equal(summary, x.summary) {
		return
	}
	x.summary = summary

	left, mixed := maps.Clone(x.sources), false
	for _, h := range state.Heads() {
		if h.Kind != gossip.Edges {
			continue
		}
		delete(left, h.Owner)
		s := x.sources[h.Owner]
		if s == nil {
			s = &source{}
			x.sources[h.Owner] = s
		}
		if s.version != h.Version {
			s.version = h.Version
			x.replaceLocked(h.Owner, state.Entries(h.Owner, gossip.Edges))
		}
		mixed = mixed || s.parts[markerKey] == nil
	}
	for node := range left {
		x.replaceLocked(node, nil)
		delete(x.sources, node)
	}
	if mixed != x.mixed {
		x.mixed = mixed
		x.revision++
	}
}

func (x *Index) followRulesLocked() {
	version := x.rules.ArchiveVersion()
	if version == x.rulesVersion {
		return
	}
	x.rulesVersion = version
	for _, c := range x.calls {
		// A sum that was never needed may be part of a node's decision all the same.
		if !c.described.current || c.described.mayDiffer(x.rules.Accepts) {
			x.reviseLocked(c)
		}
		if c.counted.mayDiffer(x.rules.Accepts) {
			c.counted = sum{}
		}
	}
	x.edges = nil
}

// replaceLocked sets the entries of a node.
func (x *Index) replaceLocked(node string, entries []gossip.Entry) {
	s := x.sources[node]
	old := s.parts
	s.parts = make(map[string]*part, len(entries))
	for _, e := range entries {
		p := old[e.Key]
		if p != nil && bytes.Equal(p.Value, e.Value) {
			delete(old, e.Key)
			p.Entry = e // the state may have replaced its bytes with equal ones
		} else {
			p = &part{Entry: e, node: node}
			x.addLocked(p)
		}
		s.parts[e.Key] = p
	}
	for _, p := range old {
		x.removeLocked(p)
	}
}

func (x *Index) addLocked(p *part) {
	if isDescription(p.Key) {
		c := x.callLocked(p.Key)
		i, _ := slices.BinarySearchFunc(c.descriptions, p, func(a, b *part) int { return strings.Compare(a.node, b.node) })
		c.descriptions = slices.Insert(c.descriptions, i, p)
		p.calls = []*call{c}
	} else if p.node != x.node {
		for _, r := range x.rowsOf(p.Entry) {
			c := x.callLocked(r.key.ID())
			c.key = r.key
			c.rows = append(c.rows, rowOf{p, r.counts})
			p.calls = append(p.calls, c)
		}
	}
	x.noteChangeLocked(p)
}

func (x *Index) removeLocked(p *part) {
	for _, c := range p.calls {
		c.descriptions = slices.DeleteFunc(c.descriptions, func(o *part) bool { return o == p })
		c.rows = slices.DeleteFunc(c.rows, func(r rowOf) bool { return r.block == p })
		if len(c.descriptions)+len(c.rows) == 0 {
			delete(x.calls, c.id)
		}
	}
	x.noteChangeLocked(p)
}

// noteChangeLocked discards the sums that depend on a part.
func (x *Index) noteChangeLocked(p *part) {
	for _, c := range p.calls {
		if isDescription(p.Key) {
			x.reviseLocked(c)
		} else {
			c.counted = sum{}
		}
		if p.node != x.node || len(c.rows) > 0 { // rows may rely on the description of this node
			x.edges = nil
		}
	}
}

func (x *Index) reviseLocked(c *call) {
	x.revision++
	c.described, c.revision = sum{}, x.revision
}

func (x *Index) callLocked(id string) *call {
	if x.calls[id] == nil {
		x.calls[id] = &call{id: id}
	}
	return x.calls[id]
}

func isDescription(key string) bool { return !strings.HasPrefix(key, "@") }

// rowsOf returns nothing unless the entry is a valid block.
func (x *Index) rowsOf(entry gossip.Entry) []row {
	if _, isBlock := blockNumber(entry.Key); !isBlock {
		return nil
	}
	rows, err := decodeBlock(entry.Value)
	if err != nil {
		x.log.Debug("edges refused", "block", entry.Key, "err", err)
	}
	return rows
}

// Edges returns the edges of the other nodes, with the sums of their counts, sorted by ID. The caller must not modify them.
func (x *Index) Edges() []flow.Edge {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.edges == nil {
		x.version.Add(1)
		x.edges = make([]flow.Edge, 0, len(x.calls))
		for _, id := range slices.Sorted(maps.Keys(x.calls)) {
			if e, exists := x.totalLocked(x.calls[id]); exists {
				x.edges = append(x.edges, e)
			}
		}
	}
	return x.edges
}

// Version changes whenever a call of Edges has a new result.
func (x *Index) Version() uint64 { return x.version.Load() }

// Len returns the number of distinct edges that nodes publish.
func (x *Index) Len() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.calls)
}

// Decode returns the accepted edges in entries of any nodes. Each row gets the details that are described for it.
func (x *Index) Decode(entries []gossip.Entry) (out []flow.Edge) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, entry := range entries {
		if isDescription(entry.Key) {
			if e := x.sumDescriptions([]*part{{Entry: entry}}).edge; e != nil {
				out = append(out, *e)
			}
		}
		for _, r := range x.rowsOf(entry) {
			e := r.edge()
			if described := x.describedLocked(x.calls[e.ID()]); described != nil {
				e.Merge(detailsOf(described))
			}
			if x.rules.Accepts(&e) {
				out = append(out, e)
			}
		}
	}
	return out
}
