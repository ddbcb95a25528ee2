package historystore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// maxChanges replaces the limit of a query for changes, which are larger than other rows.
const maxChanges = 200

// Answer is a page of stored rows.
type Answer struct {
	api.Records
	Exports []Export // that overlap the period of the query
}

// Read returns a page with up to the filter's limit of rows. Only the first page has the stored gaps.
func (s *Store) Read(ctx context.Context, f *history.Filter, nodes Nodes) (out Answer, err error) {
	err = s.guarded(ctx, func(ctx context.Context) (err error) {
		switch f.Kind {
		case api.RecordCalls:
			out.Calls, out.Next, err = readPage(ctx, s, f, f.Limit, nodes, func(c *api.Flow) time.Time { return c.Time }, f.Call)
		case api.RecordChanges:
			timeOf := func(c *api.RecordedChange) time.Time { return c.Time }
			out.Changes, out.Next, err = readPage(ctx, s, f, min(f.Limit, maxChanges), nodes, timeOf, f.Change)
		case api.RecordProtection:
			out.Protection, out.Next, err = readPage(ctx, s, f, f.Limit, nodes, func(p *api.ProtectionPeriod) time.Time { return p.Time }, f.Period)
		}
		if err == nil && len(out.Calls) > 0 && !f.Sum {
			out.Changes, err = s.changesOf(ctx, out.Calls)
		}
		if err == nil && f.Page.IsZero() {
			out.Gaps, err = s.gaps(ctx, f, nodes)
		}
		if err == nil && (f.Page.IsZero() || f.Kind == api.RecordProtection) {
			out.Exports, err = s.exports(ctx, f, nodes.Only)
		}
		if err == nil && f.Page.IsZero() {
			var holes []api.Gap
			holes, err = s.holes(ctx, f, nodes, out.Exports)
			out.Gaps = append(out.Gaps, holes...)
		}
		return err
	})
	if err != nil {
		return Answer{}, err
	}
	return out, nil
}

// readPage first finds the end of the page, so that the server sorts only times and never whole rows.
func readPage[T any](ctx context.Context, s *Store, f *history.Filter, limit int, nodes Nodes, timeOf func(*T) time.Time,
	match func(*T) bool) (rows []T, next time.Time, err error) {
	conditions, next, err := s.findPage(ctx, f, limit, append(during(f.Kind, f.Since, f.Until, nodes), narrowing(f)...))
	if err != nil {
		return nil, next, err
	}

	q := f.RecordQuery
	q.Limit = limit
	page := history.NewPage(q, timeOf)
	page.Merge(nil, next)
	err = each(ctx, s, from(conditions, searching(f)), func(row T) {
		if match(&row) {
			page.Add(row)
		}
	})
	rows, next = page.Rows()
	return rows, next, err
}

// each decodes the selected rows. One that arrived twice is read once.
func each[T any](ctx context.Context, s *Store, clauses string, visit func(T)) error {
	return s.query(ctx, "SELECT line"+clauses+" LIMIT 1 BY id", func(line []byte) error {
		var row T
		err := json.Unmarshal(line, &row)
		if err == nil {
			visit(row)
		}
		return err
	})
}

// changesOf returns the changes that calls name, without their texts and effects.
func (s *Store) changesOf(ctx context.Context, calls []api.Flow) (out []api.RecordedChange, err error) {
	var times []int64
	for _, c := range calls {
		if !c.ChangedAt.IsZero() {
			times = append(times, milli(c.ChangedAt))
		}
	}
	times = ordered.Union(times)
	if len(times) == 0 {
		return nil, nil
	}
	conditions := during(api.RecordChanges, time.UnixMilli(slices.Min(times)), time.UnixMilli(slices.Max(times)), Nodes{})
	conditions = append(conditions, "firstMilli IN ("+joined(times, ", ", func(t int64) string { return fmt.Sprint(t) })+")")
	err = each(ctx, s, from(conditions, nil), func(c api.RecordedChange) {
		c.Edits, c.Modes, c.Widened = history.WithoutTexts(c.Edits), nil, nil
		out = append(out, c)
	})
	return out, err
}

func (s *Store) gaps(ctx context.Context, f *history.Filter, nodes Nodes) (out []api.Gap, err error) {
	err = each(ctx, s, from(during(api.RecordGaps, f.Since, f.Until, nodes), nil), func(g api.Gap) { out = appendGap(out, f, g) })
	return out, err
}

// appendGap appends a gap that matches a filter, and keeps the list short.
func appendGap(list []api.Gap, f *history.Filter, g api.Gap) []api.Gap {
	if !f.Gap(&g) {
		return list
	}
	list = append(list, g)
	if len(list)%(4*history.MaxGaps) == 0 {
		return history.FoldGaps(list)
	}
	return list
}
