package record

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// checkpoint tells the next daemon how this one ended.
type checkpoint struct {
	Began   time.Time `json:"began"`         // the start of the node's history
	Born    time.Time `json:"born,omitzero"` // see Progress
	Time    time.Time `json:"time"`          // the daemon ran until then
	Flushed time.Time `json:"flushed"`       // later calls are not written
	Stopped bool      `json:"stopped"`       // it ended cleanly
	Origin  origin    `json:"origin"`

	Ended []api.ProtectionPeriod `json:"ended,omitempty"` // by a clean stop, which has also written them to the files

	// These rows are not in the files.
	Protection []api.ProtectionPeriod `json:"protection,omitempty"`
	Gaps       []api.Gap              `json:"gaps,omitempty"`
}

func (r *Recorder) checkpointPath() string { return filepath.Join(r.dir, "checkpoint.json") }

// saveCheckpoint does not wait for the disk: an older or unreadable checkpoint only makes the next gap longer.
// stopped is the end of all periods, or zero while the daemon runs.
func (r *Recorder) saveCheckpoint(stopped time.Time) error {
	r.mu.Lock()
	now := r.followClockLocked()
	c := checkpoint{
		Began: r.began, Born: r.born, Time: cmp.Or(stopped, now), Flushed: r.flushed, Stopped: !stopped.IsZero(),
		Origin:     origin{Fresh: r.origin.Fresh, Found: maps.Clone(r.origin.Found), Started: maps.Clone(r.origin.Started)},
		Protection: r.unwrittenPeriodsLocked(now), Gaps: slices.Clone(r.gaps), Ended: r.ended,
	}
	for _, queued := range r.changes {
		c.Gaps = append(c.Gaps, lostChange(queued.Row, api.GapLost))
	}
	r.mu.Unlock()
	for _, row := range r.described {
		c.Gaps = append(c.Gaps, lostChange(row, api.GapDisk))
	}

	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return err
	}
	next := r.checkpointPath() + ".new"
	if err := os.WriteFile(next, data, 0o600); err != nil {
		return err
	}
	return os.Rename(next, r.checkpointPath())
}

// load reads the list of files once, and records what was missed since the previous daemon. The caller holds ioLock.
func (r *Recorder) load() {
	if r.loaded {
		return
	}
	r.loaded, r.began, r.flushed = true, r.started, r.started
	for i := range r.Streams {
		r.loadStream(i)
	}

	c := r.readCheckpoint()
	if !c.Time.IsZero() {
		r.resume(c)
	}
	r.recordRemoval(c)

	// Times that lie ahead are those of a clock that was set back.
	written := ordered.Later(c.Flushed, r.lastRow(callStream))
	if written.After(r.started) {
		written = time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written = &written
	for _, call := range r.late {
		r.addLateLocked(call)
	}
	r.late, r.stored = nil, transition{}
}

// loadStream reads the list of a stream's files once. It needs the turn.
func (r *Recorder) loadStream(index int) {
	if r.streamLoaded[index] {
		return
	}
	r.streamLoaded[index] = true
	s := r.Streams[index]
	lost, err := s.Load()
	if err != nil {
		r.env.Log.Warn("history not read", "err", err)
		lost = rowfile.Span{First: r.started.Add(-r.maxAge()), Last: r.started}
	}
	if !lost.Last.IsZero() {
		r.addGap(s.gap(lost, api.GapDamaged))
	}
}

// resume continues the history of the previous daemon.
func (r *Recorder) resume(c checkpoint) {
	r.began = ordered.Earlier(c.Began, r.started)
	r.born = cmp.Or(c.Born, r.began)
	r.mu.Lock()
	stored := r.stored
	r.mu.Unlock()
	restored := r.recordRestore(stored, c.Time) || !c.Flushed.IsZero() && c.Stopped && r.lastRow(protectionStream).After(c.Time)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.origin = c.Origin
	r.origin.final = true
	r.periods = append(c.Protection, r.periods...)
	for _, g := range c.Gaps {
		r.addGapLocked(g)
	}
	if !c.Stopped {
		r.addGapLocked(api.Gap{Time: c.Flushed, Last: c.Time, Reason: api.GapKilled, Affects: api.RecordCalls})
	}
	down := api.Gap{Time: c.Time, Last: r.started, Reason: api.GapDown}
	if r.started.Before(c.Time) {
		down.Reason = api.GapClock
	} else if restored {
		down.Reason = api.GapRestored
	}
	r.addGapLocked(down)
}

// readCheckpoint returns the checkpoint of the previous daemon. If that is unreadable, the files tell how far the
// history is complete. The result is zero on a new node.
func (r *Recorder) readCheckpoint() checkpoint {
	var c checkpoint
	if data, err := os.ReadFile(r.checkpointPath()); err == nil && json.Unmarshal(data, &c) == nil && !c.Time.IsZero() {
		return c
	}

	c = checkpoint{Stopped: true}
	for _, stream := range []int{callStream, protectionStream} {
		if files := r.Streams[stream].Files(rowfile.Span{Last: endOfTime}); len(files) > 0 {
			last := files[len(files)-1].Last
			if c.Time.IsZero() || last.Before(c.Time) {
				c.Time = last
			}
			c.Began = ordered.Later(c.Began, files[0].First)
		}
	}
	return c
}

// gap returns a gap in the rows of a stream. Where gaps are unknown, so is everything else.
func (s Stream) gap(span rowfile.Span, reason string) api.Gap {
	g := api.Gap{Time: span.First, Last: span.Last, Reason: reason}
	if s.Kind != api.RecordGaps {
		g.Affects = s.Kind
	}
	return g
}
