package nodetest

import (
	"runtime"
	"testing"
)

// WithoutCleanup returns a test that drops the functions passed to Cleanup, which would keep an ended node in memory.
// The caller must stop the node and close its store.
func WithoutCleanup(t testing.TB) testing.TB { return withoutCleanup{t} }

type withoutCleanup struct{ testing.TB }

func (withoutCleanup) Cleanup(func()) {}

// LiveBytes returns the size of the reachable objects of the process.
func LiveBytes() int {
	runtime.GC()
	runtime.GC() // pools and finalizers release their objects one cycle later
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
