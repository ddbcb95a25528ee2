// Package past summarizes the recorded history: the exposure of services over a period, and the graph at an earlier time.
// It evaluates no policy, so whatever no node has recorded is unknown.
package past

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// Source returns a page of the history, like [api.Client.Records].
type Source func(context.Context, api.RecordQuery) (api.Records, error)

// reader reads the history of all nodes.
type reader struct {
	source  Source
	nodes   map[string]bool            // those that had workloads or gaps in the pages so far
	removed map[string]bool            // those of them that have left the cluster
	missing map[string]api.MissingNode // those that failed to answer a request
}

func newReader(source Source) *reader {
	return &reader{source, map[string]bool{}, map[string]bool{}, map[string]api.MissingNode{}}
}

// read passes each page of all nodes to visit, and returns the gaps.
func (r *reader) read(ctx context.Context, q api.RecordQuery, visit func(api.Records)) ([]api.Gap, error) {
	ctx = api.WithScope(ctx, api.Scope{Node: api.AllNodes, Report: func(c api.Coverage) {
		for _, m := range c.Missing {
			r.missing[m.Node] = m
		}
	}})
	return r.pages(ctx, q, func(page api.Records) {
		for _, p := range page.Protection {
			r.nodes[p.Node] = true
		}
		for _, g := range page.Gaps {
			r.nodes[g.Node] = true
		}
		for _, node := range page.Removed {
			r.removed[node] = true
		}
		visit(page)
	})
}

// readCalls is like read for the sums of calls. Read the protection first, which shows the nodes that can have any.
func (r *reader) readCalls(ctx context.Context, q api.RecordQuery, visit func(api.Records)) (all []api.Gap) {
	q.Kind, q.Sum = api.RecordCalls, true
	ask := func(scope, name string) {
		gaps, err := r.pages(api.WithScope(ctx, api.Scope{Node: scope}), q, visit)
		if err != nil {
			r.missing[name] = api.MissingNode{Node: name, Reason: err.Error()}
		}
		all = append(all, gaps...)
	}
	for _, node := range slices.Sorted(maps.Keys(r.nodes)) {
		if !r.removed[node] {
			ask(node, node)
		}
	}
	q.Removed = len(r.removed) > 0
	if q.Removed {
		ask(api.AllNodes, "removed nodes")
	}
	return all
}

func (r *reader) pages(ctx context.Context, q api.RecordQuery, visit func(api.Records)) (gaps []api.Gap, err error) {
	for {
		page, err := r.source(ctx, q)
		if err != nil {
			return gaps, err
		}
		visit(page)
		gaps = history.MergeGaps(append(gaps, page.Gaps...))
		if page.Next.IsZero() {
			return gaps, nil
		}
		q.Page = page.Next
	}
}

func (r *reader) coverage() api.Coverage {
	c := api.Coverage{Missing: slices.Collect(maps.Values(r.missing))}
	c.SortMissing()
	return c
}

// concerns reports whether a gap may hide a workload of a service.
func concerns(g api.Gap, service string) bool { return g.Service == "" || g.Service == service }

// listed merges gaps for the reader. It omits those of single workloads before a node's history began, if that of the
// whole node includes them.
func listed(gaps []api.Gap) []api.Gap {
	whole := map[string]bool{}
	for _, g := range gaps {
		whole[g.Node] = whole[g.Node] || g.Reason == api.GapUnrecorded && g.Service == ""
	}
	included := func(g api.Gap) bool { return g.Reason == api.GapUnrecorded && g.Service != "" && whole[g.Node] }
	return history.MergeGaps(slices.DeleteFunc(gaps, included))
}

// within reports whether t is between first and last, inclusive.
func within(t, first, last time.Time) bool { return !t.Before(first) && !t.After(last) }
