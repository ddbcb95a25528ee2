package record

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
)

// maxDescribed limits the changes that are kept in memory while the disk fails.
const maxDescribed = 32

// writer is the state that ioLock guards.
type writer struct {
	loaded    bool
	started   time.Time // when this process began to record
	began     time.Time // when the node did
	born      time.Time // see Progress
	stopping  bool
	flushed   time.Time // the end of the last batch of calls
	described []api.RecordedChange
	ended     []api.ProtectionPeriod // by stop
	callsErr  error                  // of the last batch
}

// write stores the queued rows, and with endBatch the calls. The caller holds ioLock.
func (r *Recorder) write(endBatch bool) {
	r.load()
	r.describeChanges()
	if endBatch {
		r.callsErr = r.writeCalls()
	}
	err := cmp.Or(r.writeChanges(), r.writePeriods(), r.writeGaps(endBatch))
	r.publishProgress(endBatch && err == nil)
	err = cmp.Or(err, r.prune(), r.saveCheckpoint(time.Time{}), r.callsErr)
	r.env.Health.WarnIf("history", err != nil, "the history is not recorded completely: %v; traffic is not affected", err)
}

// stop ends all periods and writes everything.
func (r *Recorder) stop() {
	r.mu.Lock()
	now := r.followClockLocked()
	r.ended = r.unwrittenPeriodsLocked(now)
	for _, w := range r.workloads {
		r.endPeriodLocked(w, now)
	}
	clear(r.workloads)
	r.mu.Unlock()

	r.stopping = true
	r.write(true)
	if err := r.saveCheckpoint(now); err != nil {
		r.env.Log.Warn("end of the history not stored", "err", err)
	}
}

// describeChanges compares the states of the queued changes.
func (r *Recorder) describeChanges() {
	r.mu.Lock()
	queued := r.changes
	r.changes = nil
	r.mu.Unlock()

	for _, c := range queued {
		if row := c.describe(); len(row.Edits) > 0 || row.Number != 0 {
			r.described = append(r.described, row)
		}
	}
}

func (r *Recorder) writeChanges() error {
	err := appendRows(r, changeStream, r.described, spanOfChange)
	if err == nil {
		r.described = nil
	}
	for len(r.described) > maxDescribed {
		r.addGap(lostChange(r.described[0], api.GapDisk))
		r.described = slices.Delete(r.described, 0, 1)
	}
	return err
}

func (r *Recorder) writePeriods() error {
	r.mu.Lock()
	rows := r.periods // others only append
	r.mu.Unlock()
	if err := appendRows(r, protectionStream, rows, spanOfPeriod); err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.periods = slices.Clone(r.periods[len(rows):])
	return nil
}

// writeGaps writes the gaps at the end of a batch, since a flood keeps extending them. Until then the checkpoint has them.
func (r *Recorder) writeGaps(endBatch bool) error {
	if !endBatch {
		return nil
	}
	r.mu.Lock()
	rows := r.gaps
	r.gaps = nil
	r.mu.Unlock()

	err := appendRows(r, gapStream, history.MergeGaps(slices.Clone(rows)), spanOfGap)
	if err != nil {
		for _, g := range rows {
			r.addGap(g)
		}
	}
	return err
}

// writeCalls ends the batch. If the disk fails, a gap replaces it.
func (r *Recorder) writeCalls() (err error) {
	r.mu.Lock()
	rows := r.calls.rows
	r.calls = batch{causes: r.calls.causes}
	r.flushed = r.now()
	r.mu.Unlock()

	r.findCauses(rows)
	causes := make(map[uint64]cause, len(rows))
	for key, e := range rows {
		causes[key] = cause{e.Change, e.ChangedAt}
	}
	r.mu.Lock()
	r.calls.causes = causes
	r.mu.Unlock()

	byStream := map[int][]*api.Flow{}
	for _, e := range slices.SortedFunc(maps.Values(rows), compareEntries) {
		stream := callStream
		if e.surplus {
			stream = surplusStream
		}
		byStream[stream] = append(byStream[stream], &e.Flow)
	}
	for stream, list := range byStream {
		if failed := appendRows(r, stream, list, func(f *api.Flow) rowfile.Span { return spanOfCall(*f) }); failed != nil {
			err = failed
			gap := api.Gap{Time: list[0].Time, Reason: api.GapDisk, Affects: api.RecordCalls}
			for _, f := range list {
				gap = history.JoinGaps(gap, api.Gap{Time: f.Time, Last: f.Last, Count: f.Count})
			}
			r.addGap(gap)
		}
	}
	return err
}

// compareEntries puts similar rows together, which compress better.
func compareEntries(a, b *entry) int {
	return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Direction, b.Direction),
		cmp.Compare(a.Client, b.Client), cmp.Compare(a.Server, b.Server), cmp.Compare(a.Port, b.Port), a.Time.Compare(b.Time))
}

func appendRows[T any](r *Recorder, stream int, rows []T, span func(T) rowfile.Span) error {
	if len(rows) == 0 {
		return nil
	}
	s := r.Streams[stream]
	if err := r.checkSpace(s.Kind); err != nil {
		return err
	}
	return s.Append(r.now(), func(yield func(any, rowfile.Span) bool) {
		for _, row := range rows {
			if !yield(row, span(row)) {
				return
			}
		}
	})
}

func spanOfCall(f api.Flow) rowfile.Span { return rowfile.Span{First: f.Time, Last: f.Last} }

func spanOfChange(c api.RecordedChange) rowfile.Span {
	return rowfile.Span{First: c.Time, Last: c.Time}
}

func spanOfPeriod(p api.ProtectionPeriod) rowfile.Span {
	return rowfile.Span{First: p.Time, Last: p.Last}
}

func spanOfGap(g api.Gap) rowfile.Span { return rowfile.Span{First: g.Time, Last: g.Last} }
