package changecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// otherChangesWait limits the wait for the nodes, because the list of generations is needed in an emergency.
const otherChangesWait = 3 * time.Second

// sameChangeWithin is the time within which the equal rows of several nodes count as one change.
const sameChangeWithin = 5 * time.Second

// listOtherChanges prints the recorded changes that are no generations: quarantines, expired rules and restored backups.
func (a *app) listOtherChanges(ctx context.Context, limit int) {
	ctx, cancel := context.WithTimeout(ctx, otherChangesWait)
	defer cancel()
	ctx = api.WithScope(ctx, api.Scope{Node: api.AllNodes, Report: func(api.Coverage) {}})
	title, namespace := "other changes", a.Namespace()
	if a.ProjectServices() != nil { // these rows name no service
		title, namespace = "other changes, in all projects", ""
	}

	var changes []api.RecordedChange
	var rows [][]string
	for q := (api.RecordQuery{Kind: api.RecordChanges, Newest: true}); limit <= 0 || len(rows) < limit; {
		page, err := a.RawClient().Records(ctx, q)
		if err != nil {
			if !api.HasCode(err, api.NotFound) && !api.HasCode(err, api.Denied) { // an earlier release, or a team
				a.Warn("not all quarantines and expired rules are listed: %v", err)
			}
			break
		}
		a.Sanitize(&page)
		changes = append(slices.DeleteFunc(page.Changes, func(c api.RecordedChange) bool { return c.Number != 0 }), changes...)
		rows = a.otherChangeRows(changes, namespace, limit)
		q.Page = page.Next
		if q.Page.IsZero() {
			break
		}
	}

	if len(rows) > 0 {
		fmt.Fprintf(a.Out, "\n%s:\n", title)
		a.Table("AGE CAUSE NODES CHANGE", rows)
	}
}

// otherChangeRows returns the changes without a number, newest first. The nodes share the row of an expiry, and that of
// a quarantine, which each of them records at its own time.
func (a *app) otherChangeRows(changes []api.RecordedChange, namespace string, limit int) (rows [][]string) {
	type event struct {
		time        int64
		cause, text string
	}
	var events []event
	nodes := map[event][]string{}
	for _, c := range slices.Backward(changes) {
		inScope := func(e api.RecordedEdit) bool { return namespace == "" || e.Namespace == "" || e.Namespace == namespace }
		if c.Number != 0 || !slices.ContainsFunc(c.Edits, inScope) {
			continue
		}
		e := event{c.Time.UnixMilli(), c.Cause, policyhistory.DescribeChange(cli.ShownChange(a.Platform(), c))}
		if i := slices.IndexFunc(events, func(later event) bool {
			return later.text == e.text && later.time-e.time < sameChangeWithin.Milliseconds() && !slices.Contains(nodes[later], c.Node)
		}); i >= 0 {
			e = events[i]
		}
		if nodes[e] == nil && (limit <= 0 || len(events) < limit) {
			events = append(events, e)
		}
		nodes[e] = append(nodes[e], c.Node)
	}

	for _, e := range events {
		slices.Sort(nodes[e])
		rows = append(rows, []string{cli.Age(time.UnixMilli(e.time)), e.cause, count.List(nodes[e], 3), e.text})
	}
	return rows
}
