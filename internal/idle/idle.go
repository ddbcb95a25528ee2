// Package idle reduces the memory of processes that spend their life waiting.
package idle

import (
	"os"
	"runtime"
	"runtime/debug"
)

// gcPercent is the GOGC setting of an idle process. The runtime scales its minimum heap size by the same percentage, so a
// low value also shrinks that minimum from its default of 4 MiB.
const gcPercent = 10

// Shrink trades speed for memory from now on, and returns the memory that was freed during startup to the system. If
// the environment variable GOGC is set, Shrink keeps that setting.
func Shrink() {
	runtime.GOMAXPROCS(1) // each processor has its own allocation caches
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	debug.FreeOSMemory()
}
