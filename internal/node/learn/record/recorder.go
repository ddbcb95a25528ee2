// Package record keeps the history of a node: its calls, the changes that it applied, the protection of its workloads,
// and the gaps in all of these. Every statement about an earlier time comes from here.
//
// Other components only add to buffers in memory, so no verdict and no start of a pod waits for the disk. Calls are
// summed and written in batches; the other rows are written as they occur. Each kind has files and a share of the space
// of its own (retention.go), so a flood of one kind evicts no other.
package record

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// formatVersion names the folder of the files. Rows may gain fields within a version.
	formatVersion = "v1"
	// pollEvery is the interval of the checks that no event triggers.
	pollEvery = 10 * time.Second
	// listEvery is the interval at which open connections are listed.
	listEvery = time.Minute
	// checkpointEvery is the longest time between two checkpoints.
	checkpointEvery = 30 * time.Second
	// writePause lets a burst of events share one write.
	writePause = 200 * time.Millisecond
)

// Recorder writes and reads the history.
type Recorder struct {
	Streams []Stream

	env     env.Env
	desired *desired.State
	hooks   Hooks
	dir     string
	wake    chan struct{} // size 1: there are rows to write

	// ioLock is a lock that a query can stop waiting for. It is held during I/O, and is taken before mu.
	ioLock chan struct{}
	writer

	mu        sync.Mutex // never held during I/O
	calls     batch
	workloads map[string]*workload // by ID
	changes   []transition         // not yet described
	periods   []api.ProtectionPeriod
	gaps      []api.Gap
	clock     clock
	overrides overrides
	origin    origin
	progress  Progress

	streamLoaded [gapStream + 1]bool // needs the turn

	// These serve the start.
	stored  transition           // to the state that the store had
	written *time.Time           // earlier daemons have written the calls before it; nil until the files are loaded
	late    []lateCall           // that arrived before then
	removal *downtime.Order      // see RulesRemoved
	kept    downtime.Quarantines // by that removal
}

// Stream has rows of one kind.
type Stream struct {
	*rowfile.Stream
	Name  string
	Kind  string // such as api.RecordCalls
	share int64  // of the size limit, in percent
}

// The indexes of Recorder.Streams.
const (
	callStream = iota
	surplusStream
	changeStream
	protectionStream
	gapStream
)

// Hooks are the sources that the Recorder polls.
type Hooks struct {
	// Rules returns the active rules of a local workload, or false if it has none yet.
	Rules func(id string) (dataplane.Confirmed, bool)
	// Open returns the established connections of a local workload, and whether these are all.
	Open func(id string) (open []flow.Record, complete bool)
	// Identify names the ends of such connections.
	Identify func(id string, open []flow.Record) []Call
	// HasElder reports whether the history of the cluster began before a time. It may be nil.
	HasElder func(than time.Time) bool
}

// New creates the Recorder. Call Connect before using it.
func New(e env.Env, desired *desired.State) *Recorder {
	r := &Recorder{
		env:       e,
		desired:   desired,
		dir:       filepath.Join(e.Config.StateDir, "history", formatVersion),
		wake:      make(chan struct{}, 1),
		ioLock:    make(chan struct{}, 1),
		workloads: map[string]*workload{},
		origin:    origin{Fresh: true, Found: map[string]string{}, Started: map[string]time.Time{}},
		Streams: []Stream{
			callStream:       {Name: "calls", Kind: api.RecordCalls, share: 65},
			surplusStream:    {Name: "calls-surplus", Kind: api.RecordCalls, share: 10},
			changeStream:     {Name: "changes", Kind: api.RecordChanges, share: 15},
			protectionStream: {Name: "protection", Kind: api.RecordProtection, share: 7},
			gapStream:        {Name: "gaps", Kind: api.RecordGaps, share: 3},
		},
	}
	for i, s := range r.Streams {
		r.Streams[i].Stream = rowfile.New(filepath.Join(r.dir, s.Name), r.sizeLimit()/filesPerLimit)
	}
	r.started = r.now()
	r.born = r.started
	return r
}

// Connect sets the hooks.
func (r *Recorder) Connect(hooks Hooks) { r.hooks = hooks }

func (r *Recorder) enabled() bool { return r.env.Config.History.Days > 0 }

// now returns the time in the precision of the files.
func (r *Recorder) now() time.Time { return stamp(r.env.Now()) }

func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// Run writes the history until ctx ends, and then the rest of it. Start it when the workloads are taken over, because
// the downtime ends then.
func (r *Recorder) Run(ctx context.Context) {
	polls := func(ctx context.Context) { _ = routine.Every(ctx, pollEvery, r.pollWorkloads) }
	if !r.enabled() {
		polls(ctx) // live flows also need the active rules
		return
	}

	r.withTurn(func() {
		r.started = r.now()
		r.pollWorkloads()
		r.listOpen()
		r.write(false)
	})
	routine.All(ctx, polls, r.routineWrite)
	r.withTurn(r.stop)
}

// Stopping takes the last listing of connections, while the workloads still exist.
func (r *Recorder) Stopping() {
	if r.enabled() {
		r.withTurn(r.listOpen)
	}
}

func (r *Recorder) routineWrite(ctx context.Context) {
	checkpoint, list, batch := aligned.Tick(checkpointEvery), aligned.Tick(listEvery), r.nextBatch()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			r.withTurn(func() { r.write(false) })
			routine.Sleep(ctx, writePause)
		case <-list:
			list = aligned.Tick(listEvery)
			r.withTurn(r.listOpen)
		case <-checkpoint:
			checkpoint = aligned.Tick(checkpointEvery)
			routine.Wake(r.wake)
		case <-batch:
			r.withTurn(func() { r.write(true) })
			batch = r.nextBatch()
		}
	}
}

// nextBatch fires at the same times on all nodes, so that the rows of both ends of a call cover the same period.
func (r *Recorder) nextBatch() <-chan time.Time {
	interval := r.env.Config.History.Interval
	return time.After(time.Until(time.Now().Truncate(interval).Add(interval)))
}

func (r *Recorder) withTurn(do func()) {
	r.ioLock <- struct{}{}
	defer func() { <-r.ioLock }()
	do()
}
