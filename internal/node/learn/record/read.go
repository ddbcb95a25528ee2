package record

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// maxChangesInPage replaces the limit of a query for changes, which are larger than other rows.
const maxChangesInPage = 200

var endOfTime = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// snapshot has each row once: in a file, or in memory.
type snapshot struct {
	streams   []Stream
	files     [][]rowfile.File // by stream
	unwritten api.Records
	oldest    time.Time
}

// Filter returns the filter of a query, in which the name of an application stands for its services.
func (r *Recorder) Filter(q api.RecordQuery) (*history.Filter, error) {
	var members []string
	if q.Service != "" {
		view := r.env.Index.View()
		for _, known := range r.env.Index.Services() {
			if directory.Application(view, known.Service()) == q.Service {
				members = append(members, known.Service().String())
			}
		}
	}
	return history.NewFilter(q, members)
}

// Read returns a page of the history of this node, including the rows that are not written yet.
func (r *Recorder) Read(ctx context.Context, q api.RecordQuery) (out api.Records, err error) {
	filter, err := r.Filter(q)
	if err != nil {
		return out, err
	}
	if !r.enabled() {
		out.Gaps = []api.Gap{{Time: q.Since, Last: cmp.Or(q.Until, r.now()), Node: r.env.Config.Node, Reason: api.GapUnrecorded}}
		return out, nil
	}
	snap, err := r.snapshot(ctx, filter)
	if err != nil {
		return out, err
	}

	s := &scanner{ctx: ctx, snapshot: snap, deadline: time.Now().Add(pageTime), gaps: snap.unwritten.Gaps}
	defer s.reader.Close()

	// The store contributes the rows that begin before the oldest time, and none may be counted twice.
	out.Oldest = snap.oldest
	own := func(t time.Time) bool {
		return r.env.Config.History.Store == "" || !filter.Since.Before(snap.oldest) || !t.Before(snap.oldest)
	}
	switch q.Kind {
	case api.RecordCalls:
		out.Calls, out.Next = readPage(s, filter, snap.unwritten.Calls, spanOfCall, func(f *api.Flow) bool { return own(f.Time) && filter.Call(f) })
		out.Changes = s.changesOf(out.Calls)
	case api.RecordChanges:
		filter.Limit = min(filter.Limit, maxChangesInPage)
		match := func(c *api.RecordedChange) bool { return own(c.Time) && filter.Change(c) }
		out.Changes, out.Next = readPage(s, filter, snap.unwritten.Changes, spanOfChange, match)
	case api.RecordProtection:
		out.Protection, out.Next = readPage(s, filter, snap.unwritten.Protection, spanOfPeriod, filter.Period)
		out.Protection = joinPeriods(out.Protection)
	}
	out.Gaps = s.gapsOf(filter, r.env.Config.Node)
	return out, ctx.Err()
}

// snapshot brings the rows in memory up to date, and copies those that a query needs.
func (r *Recorder) snapshot(ctx context.Context, filter *history.Filter) (s snapshot, err error) {
	select {
	case r.ioLock <- struct{}{}:
		defer func() { <-r.ioLock }()
	case <-ctx.Done():
		return s, api.Errorf(api.NotReady, "the history is busy; its disk may be slow")
	}

	// Another node can ask before the workloads are taken over, when they would count as unprotected.
	if h := r.env.Health; !r.loaded && !h.StartTime().IsZero() && h.WhyUnready() != "" {
		return s, api.Errorf(api.NotReady, "the daemon is starting")
	}

	r.load()
	r.describeChanges()
	r.pollWorkloads()
	if filter.Kind == api.RecordCalls {
		if filter.Page.IsZero() && r.now().Sub(filter.Until) < listEvery {
			r.listOpen()
		}
		r.mu.Lock()
		rows := r.calls.rows
		r.mu.Unlock()
		r.findCauses(rows)
	}

	s.streams, s.oldest = r.Streams, r.oldest(filter.Kind)
	joined := r.hooks.HasElder != nil && r.hooks.HasElder(r.born)
	s.unwritten.Changes = slices.Clone(r.described)
	for i, stream := range r.Streams {
		s.files = append(s.files, stream.Files(rowfile.Span{Last: endOfTime}))
		reason := api.GapExpired
		if i == surplusStream {
			reason = api.GapThinned
		}
		if until := stream.RemovedUntil(); !until.IsZero() {
			s.unwritten.Gaps = append(s.unwritten.Gaps, stream.gap(rowfile.Span{First: r.began, Last: until}, reason))
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	s.unwritten.Gaps = slices.Concat(s.unwritten.Gaps, r.unrecordedLocked(filter.Kind, joined), r.gaps)
	s.unwritten.Protection = r.unwrittenPeriodsLocked(r.now())
	for _, e := range r.calls.rows {
		if filter.Kind == api.RecordCalls && filter.Call(&e.Flow) {
			s.unwritten.Calls = append(s.unwritten.Calls, e.Flow)
		}
	}
	return s, nil
}

// changesOf returns the changes that calls name, without their texts and effects.
func (s *scanner) changesOf(calls []api.Flow) (out []api.RecordedChange) {
	var times []time.Time
	for _, f := range calls {
		if !f.ChangedAt.IsZero() && !slices.ContainsFunc(times, f.ChangedAt.Equal) {
			times = append(times, f.ChangedAt)
		}
	}
	named := func(span rowfile.Span) bool {
		return slices.ContainsFunc(times, func(t time.Time) bool { return span.Overlaps(rowfile.Span{First: t, Last: t}) })
	}
	add := func(c api.RecordedChange) {
		if named(spanOfChange(c)) {
			c.Edits, c.Modes, c.Widened = history.WithoutTexts(c.Edits), nil, nil
			out = append(out, c)
		}
	}

	scan(s, selection{kind: api.RecordChanges, wanted: named}, add)
	for _, c := range s.unwritten.Changes {
		add(c)
	}
	return out
}

// gapsOf returns the gaps of a query, cut to its period. Only the first page has the stored ones.
func (s *scanner) gapsOf(filter *history.Filter, node string) (out []api.Gap) {
	add := func(g api.Gap) {
		if !filter.Gap(&g) {
			return
		}
		g.Node, g.Time = node, ordered.Later(g.Time, filter.Since)
		if g.Last.After(filter.Until) {
			g.Last = filter.Until
		}
		out = append(out, g)
		if len(out) >= 2*history.MaxGaps {
			out = history.MergeGaps(out)
		}
	}

	if filter.Page.IsZero() {
		scan(s, selection{kind: api.RecordGaps, wanted: rowfile.Span{First: filter.Since, Last: filter.Until}.Overlaps}, add)
	} else {
		s.gaps = s.gaps[len(s.unwritten.Gaps):]
	}
	for _, g := range s.gaps {
		add(g)
	}
	return history.MergeGaps(out)
}

// joinPeriods joins the consecutive periods of a sorted list that differ only in their times.
func joinPeriods(list []api.ProtectionPeriod) (out []api.ProtectionPeriod) {
	latest := map[api.ProtectionPeriod]int{} // the index in out
	for _, p := range list {
		key := p
		key.Time, key.Last = time.Time{}, time.Time{}
		if i, known := latest[key]; known && !p.Time.After(out[i].Last) {
			out[i].Last = ordered.Later(out[i].Last, p.Last)
			continue
		}
		latest[key] = len(out)
		out = append(out, p)
	}
	return out
}
