// Package heaplimit limits how far a large heap grows between garbage collections.
//
// By default Go lets the heap double. The heap of a daemon in a large cluster is mostly long-lived objects, so
// that would reserve as much memory again on every node to save little CPU time.
package heaplimit

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// headroom is the growth in bytes that is allowed if it is between the two percentages of the live heap.
	headroom   = 20 << 20
	minPercent = 40
	maxPercent = 100 // Go's default
)

// Start adjusts the garbage collector after each collection until ctx ends. It does nothing if the environment sets GOGC.
func Start(ctx context.Context) {
	if os.Getenv("GOGC") == "" {
		adjust(ctx)
	}
}

func adjust(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(percent(live[0].Value.Uint64()))
	runtime.AddCleanup(new(*byte), adjust, ctx) // unreachable, so the next collection runs the cleanup
}

// percent returns the value of GOGC for a live heap of so many bytes.
func percent(live uint64) int {
	return int(min(max(100*headroom/max(live, 1), minPercent), maxPercent))
}
