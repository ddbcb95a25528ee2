package trafficcmd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// The history sums the equal calls of some minutes under the time of the first, which would hide a new denial in an older
// row. A list without a period therefore takes the flows that the nodes still have in memory out of these sums.

// readRecent returns the selected flows in the memory of the nodes, oldest first.
func (a *app) readRecent(ctx context.Context, flags flowFlags, filter *callFilter, notes *flowNotes) ([]api.Flow, error) {
	ask := filter.flowQuery(flags.FlowQuery)
	if a.Namespace() != "" { // the daemon would apply the limit before this condition
		ask.Limit = 0
	}
	flows, coverage, err := cli.Gather(ctx, a.Env, func(ctx context.Context) ([]api.Flow, error) { return a.Client().Flows(ctx, ask) })
	notes.addPage(api.Records{}, coverage)
	return slices.DeleteFunc(filter.judgeAll(flows), func(f api.Flow) bool { return f.Time.Before(notes.since) }), err
}

// sum is a row of the history. Its Count excludes the flows that were taken out of it.
type sum struct {
	api.Flow
	reduced bool
	first   *api.Flow // the flow with which the row began, if it is in memory
}

// separate gives each recent flow its own row, and subtracts it from the row of the history that has counted it. Both
// lists and the result are sorted by time.
func separate(rows, recent []api.Flow) []api.Flow {
	sums := make([]sum, len(rows))
	byKey := map[sumKey][]*sum{}
	for i, row := range rows {
		sums[i].Flow = row
		key := keyOf(row)
		byKey[key] = append(byKey[key], &sums[i])
	}

	recent = slices.Clone(recent)
	for i := range recent {
		f := &recent[i]
		f.Time = f.Time.UTC()
		f.Last = f.Time
		folded := *f
		folded.Folded = true
		s := cmp.Or(sumWith(byKey[keyOf(*f)], f), sumWith(byKey[keyOf(folded)], f))
		if s == nil {
			continue
		}
		s.Count, s.reduced = s.Count-f.Count, true
		f.Change, f.ChangedAt = s.Change, s.ChangedAt
		if s.first == nil && !s.Folded && s.Time.UnixMilli() == f.Time.UnixMilli() {
			s.first = f
		}
	}

	// The rest of a row is what its node has only counted, or no longer has in memory.
	var out []api.Flow
	for _, s := range sums {
		switch {
		case s.reduced && s.Count == 0 && !s.Open:
		case s.first != nil:
			s.Time, s.Count = s.first.Time, s.Count+s.first.Count
			*s.first = s.Flow
		default:
			out = append(out, s.Flow)
		}
	}
	out = append(out, recent...)
	slices.SortStableFunc(out, compareTimes)
	return out
}

// sumWith returns the row that has counted a flow, or nil. A change of the rules ends a row, so the reading of its
// counters can follow its end.
func sumWith(candidates []*sum, f *api.Flow) (found *sum) {
	at := f.Time.Truncate(time.Millisecond) // as in the history
	for _, s := range candidates {
		if s.Count < f.Count || s.Time.After(f.Time) || at.Sub(s.Last) > sameRow {
			continue
		}
		found = s
		if !at.After(s.Last) {
			break
		}
	}
	return found
}

// sumKey has the fields that the calls in a row of the history share.
type sumKey struct {
	node, workload, direction, verdict, event string
	call                                      [10]string // empty for a folded row
	port                                      uint16
}

func keyOf(f api.Flow) sumKey {
	key := sumKey{node: f.Node, workload: f.Workload, direction: f.Direction, verdict: f.Verdict, event: f.Event}
	if !f.Folded {
		key.port = f.Port
		key.call = [...]string{
			f.Client, f.ClientIP, f.ClientWorkload, f.Server, f.ServerIP, f.ServerWorkload, f.Name, f.Protocol, f.Rule, f.Mode,
		}
	}
	return key
}
