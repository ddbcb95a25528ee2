package trafficcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// Without --since, flows lists the newest recentRows of recentPeriod.
const (
	recentPeriod = 24 * time.Hour
	recentRows   = 5000
)

// flowFlags are the flags that select flows.
type flowFlags struct {
	api.FlowQuery
	since, until, address, port, policy string
}

func (f flowFlags) hasPeriod() bool { return f.since != "" || f.until != "" }

// needsHistory reports whether a flag is set that [api.FlowQuery] cannot express.
func (f flowFlags) needsHistory() bool { return f != flowFlags{FlowQuery: f.FlowQuery} }

// query validates the flags.
func (f flowFlags) query(now time.Time) (q api.RecordQuery, err error) {
	q = api.RecordQuery{Kind: api.RecordCalls, Verdict: f.Verdict, Address: f.address, Policy: f.policy, Limit: f.Limit}
	if f.since != "" {
		if q.Since, err = history.ParseTime(f.since, now); err != nil {
			return q, fmt.Errorf("--since %w", err)
		}
		if q.Since.After(now) {
			return q, fmt.Errorf("--since %q: in the future", f.since)
		}
	}
	if f.until != "" {
		if q.Until, err = history.ParseEnd(f.until, q.Since, now); err != nil {
			return q, fmt.Errorf("--until %w", err)
		}
		if !q.Until.Before(now) {
			q.Until = time.Time{}
		}
	}
	if f.since == "" {
		q.Since, q.Limit = cmp.Or(q.Until, now).Add(-recentPeriod), cmp.Or(q.Limit, recentRows)
	}
	q.Newest = q.Limit > 0

	if f.port != "" {
		if q.Protocol, q.Port, err = parsePortFilter(f.port); err != nil {
			return q, err
		}
	}
	if strings.Count(q.Policy, "/") > 1 || strings.ContainsAny(q.Policy, " ,") {
		return q, fmt.Errorf("--policy %q: want NAME or NAMESPACE/NAME", q.Policy)
	}
	_, err = history.NewFilter(q, nil)
	return q, err
}

// parsePortFilter parses 53, UDP/53, 53/udp or lookup. A number alone matches every protocol.
func parsePortFilter(text string) (protocol string, port uint16, err error) {
	if text == api.ProtocolLookup {
		return text, 0, nil
	}
	invalid := fmt.Errorf("--port %q: want a number from 1 to 65535, one with its protocol, such as UDP/53, or lookup", text)
	number, name, both := strings.Cut(text, "/")
	if both {
		if _, err := strconv.Atoi(name); err == nil {
			number, name = name, number
		}
		p, err := identity.ParseProtocol(strings.ToUpper(name))
		if err != nil || name == "" {
			return "", 0, invalid
		}
		protocol = p.String()
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 {
		return "", 0, invalid
	}
	return protocol, uint16(n), nil
}

// listFlows passes the recorded calls to show. Without a limit it does so page by page, in constant memory.
func (a *app) listFlows(ctx context.Context, flags flowFlags, q api.RecordQuery, show func(rows []api.Flow, last bool) error) error {
	filter, err := a.newCallFilter(q, flags.hasPeriod())
	if err != nil {
		return err
	}
	q = filter.candidateQuery()
	notes := flowNotes{since: q.Since, until: cmp.Or(q.Until, time.Now())}
	limit := q.Limit
	if !flags.hasPeriod() { // the newest flow may be in an old row, which names its change
		q.Limit = max(limit, recentRows)
	}

	var rows []api.Flow
	for {
		page, err := a.readSelected(ctx, filter, q, &notes)
		if q.Page.IsZero() && (api.HasCode(err, api.NotFound) || api.HasCode(err, api.Denied)) {
			return a.listRecent(ctx, flags, filter, show, err)
		}
		if err != nil {
			return err
		}

		rows = append(page.Calls, rows...) // earlier pages remain only if they are newer
		done := page.Next.IsZero() || q.Newest && len(rows) >= q.Limit
		if done && !flags.hasPeriod() {
			recent, err := a.readRecent(ctx, flags, filter, &notes)
			if err != nil {
				return err
			}
			rows = separate(rows, recent)
		}
		if done && q.Newest {
			notes.limited = !page.Next.IsZero() || len(rows) > limit
			rows = rows[max(0, len(rows)-limit):]
		}

		if done || !q.Newest {
			notes.addRows(rows)
			if err := show(rows, done); err != nil {
				return err
			}
			rows = nil
		}
		if done {
			a.printNotes(&notes)
			return nil
		}
		q.Page = page.Next
	}
}

// readSelected returns a page with the selected calls, and notes what it lacks.
func (a *app) readSelected(ctx context.Context, filter *callFilter, q api.RecordQuery, notes *flowNotes) (api.Records, error) {
	page, coverage, err := a.readCalls(ctx, q)
	if err != nil {
		return page, err
	}
	page.Calls = slices.DeleteFunc(page.Calls, func(f api.Flow) bool { return !filter.concernsNamespace(&f) })
	page.Gaps = slices.DeleteFunc(page.Gaps, func(g api.Gap) bool { return g.Service != "" && !a.InNamespace(g.Service) })
	notes.addPage(page, coverage)
	if filter.stricterVerdicts() == nil {
		return page, nil
	}

	stricter, err := a.readStricter(ctx, filter, page.Calls, notes)
	if err == nil {
		page.Calls = filter.judge(page.Calls, stricter)
	}
	return page, err
}

func (a *app) readCalls(ctx context.Context, q api.RecordQuery) (api.Records, api.Coverage, error) {
	if !q.Page.IsZero() {
		q.Limit = 0 // the first page was not enough, so read whole ones
	}
	return cli.Gather(ctx, a.Env, func(ctx context.Context) (api.Records, error) { return a.Client().Records(ctx, q) })
}

// listRecent shows the recent flows of an older daemon, or of a team's namespace. refused is the error of the history.
func (a *app) listRecent(ctx context.Context, flags flowFlags, filter *callFilter, show func([]api.Flow, bool) error, refused error) error {
	ask := filter.flowQuery(flags.FlowQuery)
	flows, err := cli.FromNodes(ctx, a.Env, func(ctx context.Context) ([]api.Flow, error) { return a.Client().Flows(ctx, ask) })
	switch {
	case err != nil:
		return err
	case !flags.needsHistory():
		if ask != flags.FlowQuery {
			flows = filter.judgeAll(flows)
			flows = flows[len(flows)-min(len(flows), cmp.Or(flags.Limit, len(flows))):]
		}
		return show(flows, true)
	case api.HasCode(refused, api.Denied):
		return refused
	}
	return errors.New("the daemon keeps no history, which --since, --until, --address, --port and --policy need; upgrade it")
}
