package procinfo

import (
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// processTime limits the CPU time of one search.
	processTime = 50 * time.Millisecond
	// processBurst is the CPU time by which searches may exceed their share.
	processBurst = 200 * time.Millisecond
)

// budget limits the CPU time of one kind of search.
type budget struct {
	mu        sync.Mutex
	busyUntil time.Time // when the searches so far are within their share again
}

// spend calls search with the CPU time of its thread at which it must give up, unless earlier searches have used more than
// 1/share of a CPU.
func (b *budget) spend(share time.Duration, search func(end time.Duration)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	began := time.Now()
	if b.busyUntil.Sub(began) > share*processBurst {
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	start := threadTime()
	search(start + processTime)
	b.busyUntil = ordered.Later(b.busyUntil, began).Add(share * (threadTime() - start))
}

// threadTime returns the CPU time of the calling thread.
func threadTime() time.Duration {
	var ts unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) != nil {
		return 0
	}
	return time.Duration(ts.Nano())
}
