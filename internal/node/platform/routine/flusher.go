package routine

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
)

const (
	// FlushEvery is the interval at which changes are written, and so how much a crash can lose. Writers that use the
	// same instants share a transaction of the store.
	FlushEvery = 250 * time.Millisecond
	// flushRetry is the delay after a failed write.
	flushRetry = 10 * time.Second
)

// Flusher batches writes of state that changes often.
type Flusher struct{ dirty chan struct{} }

// NewFlusher returns a Flusher with nothing to write.
func NewFlusher() Flusher { return Flusher{make(chan struct{}, 1)} }

// Mark schedules a write. It does not block.
func (f Flusher) Mark() { Wake(f.dirty) }

// Run calls flush shortly after Mark, repeats it while it reports failure, and calls it once more when ctx ends.
func (f Flusher) Run(ctx context.Context, flush func() bool) {
	for ctx.Err() == nil && Wait(ctx, f.dirty) {
		Wait(ctx, aligned.Tick(FlushEvery))
		written := flush()
		if !written {
			f.Mark()
			Sleep(ctx, flushRetry)
		}
	}
	flush()
}
