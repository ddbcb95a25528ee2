package routine

import (
	"context"
	"time"
)

const (
	// flushDelay is how long changes are batched before they are written, and so how much a crash can lose.
	flushDelay = 300 * time.Millisecond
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
	sleep := func(span time.Duration) {
		select {
		case <-time.After(span):
		case <-ctx.Done():
		}
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-f.dirty:
			sleep(flushDelay)
			if !flush() {
				f.Mark()
				sleep(flushRetry)
			}
		}
	}
	flush()
}
