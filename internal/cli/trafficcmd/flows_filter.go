package trafficcmd

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// A daemon compares a query with single reports. But a call has the verdict of its stricter end, and its address, port or
// policy may be in the report of the other. Calls that passed an end are therefore compared with the stricter reports of
// the same time, of which there are usually few.

// callFilter selects the calls of the list and of the stream.
type callFilter struct {
	query       api.RecordQuery
	candidates  *history.Filter // the reports that may belong to a selected call
	inNamespace func(names ...string) bool
}

// newCallFilter returns the filter of a query. Without dated, it ignores the start of the period.
func (a *app) newCallFilter(q api.RecordQuery, dated bool) (*callFilter, error) {
	c := &callFilter{query: q, inNamespace: a.InNamespace}
	local := c.candidateQuery()
	local.Service = "" // only the daemon knows the services of an application
	if !dated {
		local.Since = time.Time{}
	}
	var err error
	c.candidates, err = history.NewFilter(local, nil)
	return c, err
}

// selectsByEnd reports whether the query has a condition that only one end of a call may meet.
func (c *callFilter) selectsByEnd() bool {
	return c.query.Address != "" || c.query.Port != 0 || c.query.Policy != ""
}

// candidateQuery returns the query for the reports that may belong to a selected call.
func (c *callFilter) candidateQuery() api.RecordQuery {
	q := c.query
	if c.selectsByEnd() && q.Verdict != api.VerdictAllow {
		q.Verdict = ""
	}
	return q
}

// stricterVerdicts returns the verdicts of the other end that can change the result for a candidate.
func (c *callFilter) stricterVerdicts() []string {
	switch verdict := c.query.Verdict; {
	case !c.selectsByEnd() && (verdict == "" || verdict == api.VerdictDeny):
		return nil
	case verdict == api.VerdictDeny:
		return []string{api.VerdictDeny}
	}
	return []string{api.VerdictAlert, api.VerdictDeny}
}

// flowQuery widens a query for recent flows to the reports that the filter needs.
func (c *callFilter) flowQuery(q api.FlowQuery) api.FlowQuery {
	if c.stricterVerdicts() != nil {
		q.Verdict, q.Limit = "", 0
	}
	return q
}

func (c *callFilter) concernsNamespace(f *api.Flow) bool {
	return c.inNamespace(f.Client, f.Server, f.Backend, f.Workload)
}

func (c *callFilter) isCandidate(f *api.Flow) bool {
	return c.concernsNamespace(f) && c.candidates.Call(f)
}

// judge returns the reports of the selected calls among some candidates, by time. With a verdict, these are only the
// reports that have it.
func (c *callFilter) judge(candidates []api.Flow, stricter *reports) (out []api.Flow) {
	added := map[int]bool{}
	selected := func(f *api.Flow) bool { return c.query.Verdict == "" || c.query.Verdict == f.Verdict }
	for _, f := range candidates {
		i := stricter.otherEnd(&f)
		isOverruled := i >= 0 && strictness(stricter.rows[i]) > strictness(f)
		if selected(&f) && (!isOverruled || c.query.Verdict == "") {
			out = append(out, f)
		}
		if !isOverruled || added[i] {
			continue
		}
		if other := &stricter.rows[i]; selected(other) && !c.isCandidate(other) {
			out, added[i] = append(out, *other), true
		}
	}
	slices.SortStableFunc(out, compareTimes)
	return out
}

// judgeAll is like judge for flows that have all reports of their time.
func (c *callFilter) judgeAll(flows []api.Flow) []api.Flow {
	return c.judge(slices.DeleteFunc(slices.Clone(flows), func(f api.Flow) bool { return !c.isCandidate(&f) }), stoppedOf(flows))
}

// stoppedOf returns the reports of the calls that policy denies.
func stoppedOf(flows []api.Flow) *reports {
	stopped := slices.DeleteFunc(slices.Clone(flows), func(f api.Flow) bool { return f.Verdict == api.VerdictAllow })
	slices.SortStableFunc(stopped, compareTimes)
	return reportsOf(stopped)
}

func compareTimes(a, b api.Flow) int { return a.Time.Compare(b.Time) }

// readStricter returns the recorded reports that may overrule some candidates, which are sorted by time.
func (a *app) readStricter(ctx context.Context, c *callFilter, candidates []api.Flow, notes *flowNotes) (*reports, error) {
	var rows []api.Flow
	if !slices.ContainsFunc(candidates, func(f api.Flow) bool { return f.Verdict != api.VerdictDeny }) {
		return reportsOf(nil), nil
	}

	// A candidate that began before the period also has its counterpart there.
	since, until := candidates[0].Time.Add(-sameRow), candidates[len(candidates)-1].Time.Add(sameRow)
	for _, verdict := range c.stricterVerdicts() {
		q := api.RecordQuery{Kind: api.RecordCalls, Service: c.query.Service, Verdict: verdict, Since: since, Until: until}
		for more := true; more; more = !q.Page.IsZero() {
			page, coverage, err := a.readCalls(ctx, q)
			if err != nil {
				return nil, err
			}
			notes.addPage(api.Records{Changes: page.Changes}, coverage) // its gaps may be outside of the period
			rows, q.Page = append(rows, page.Calls...), page.Next
		}
	}
	return stoppedOf(rows), nil
}
