// Package heaplimit keeps the garbage collector from reserving memory for objects that do not change, and
// returns what a burst of work has left behind.
//
// By default Go lets the heap double between collections. In a large cluster most of the heap is the workloads of other
// nodes, so every node would need that memory twice. The rest of the heap may still double.
package heaplimit

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// bytesPerWorkload is the heap that a known workload takes, with its share of Services and nodes.
	bytesPerWorkload = 1400
	// minPercent is the least growth, which limits the CPU time of the collector to five times its default.
	minPercent = 20
)

// Start adjusts the garbage collector after each collection until ctx ends. It does nothing if the environment sets GOGC.
func Start(ctx context.Context, workloads func() int) {
	if ctx.Err() != nil || os.Getenv("GOGC") != "" {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(percent(int64(live[0].Value.Uint64()), int64(workloads())*bytesPerWorkload))
	// The object is unreachable, so the next collection runs its cleanup.
	runtime.AddCleanup(new(*byte), func(ctx context.Context) { Start(ctx, workloads) }, ctx)
}

// percent returns the value of GOGC that lets only the changing part of the heap double. live is the size of the heap,
// and stable the size of the part that does not change.
func percent(live, stable int64) int {
	return int(max(100-100*stable/max(live, 1), minPercent))
}
