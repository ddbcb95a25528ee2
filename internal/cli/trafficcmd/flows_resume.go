package trafficcmd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// A daemon loses its recent flows when it stops, and the next one reports some calls again from the kernel's sets. A stream
// therefore continues with the history of the missed time, and omits what it has shown.

// shownFlows prints flows, and remembers the latest ones.
type shownFlows struct {
	from   time.Time            // all earlier flows have arrived
	last   map[sumKey]time.Time // the ends of those after that
	pruned time.Time            // the value of from when earlier ones were last removed

	print  func(api.Flow) error
	failed bool // print has failed
}

func (s *shownFlows) show(f api.Flow) error {
	if key, end := keyOf(f), ordered.Later(f.Time, f.Last); !end.Before(s.from) {
		s.last[key] = ordered.Later(s.last[key], end)
	}
	s.from = ordered.Later(s.from, ordered.Earlier(f.Time, time.Now()).Add(-lateFlow))
	if s.from.Sub(s.pruned) > lateFlow {
		s.pruned = s.from
		maps.DeleteFunc(s.last, func(_ sumKey, end time.Time) bool { return end.Before(s.from) })
	}

	err := s.print(f)
	s.failed = err != nil
	return err
}

// overlap returns the flows so far as a list that another source continues.
func (s *shownFlows) overlap() *listedFlows {
	return &listedFlows{from: s.from.Truncate(time.Millisecond), last: maps.Clone(s.last), show: s.show}
}

// isOutage reports whether an error means that the daemon is down, and not that it has refused a request.
func isOutage(err error) bool {
	if refusal, ok := errors.AsType[*api.Error](err); ok {
		return refusal.Code == api.Stopping || refusal.Code == api.NotReady
	}
	return err != nil
}

// listMissed shows the recorded calls that began after the shown ones, and the gaps of that time.
func (a *app) listMissed(ctx context.Context, flags flowFlags, q api.RecordQuery, shown *shownFlows) (*listedFlows, error) {
	listed := shown.overlap()
	flags.since = listed.from.Format(time.RFC3339Nano)
	q.Since, q.Limit, q.Newest = listed.from, 0, false
	return listed, a.listFlows(ctx, flags, q, func(rows []api.Flow, last bool) error {
		isOld := func(f api.Flow) bool { return listed.has(f) || f.Count == 0 } // or only a listing of an open connection
		return listed.showRows(slices.DeleteFunc(rows, isOld), last)
	})
}
