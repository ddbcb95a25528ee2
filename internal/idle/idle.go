// Package idle reduces the memory of processes that spend their life waiting.
package idle

import (
	"os"
	"runtime"
	"runtime/debug"
)

// gcPercent also scales the runtime's smallest heap, which is 4 MiB by default.
const gcPercent = 10

// Shrink trades speed for memory from now on, and returns the garbage of the start to the system. The environment
// variable GOGC takes precedence.
func Shrink() {
	runtime.GOMAXPROCS(1) // each processor has its own allocation caches
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	debug.FreeOSMemory()
}
