//go:build race

package integration

import "runtime"

// In Go 1.26, the timers of a synctest bubble share one context of the race detector, which crashes if two processors run
// timers at once. The detector compares the order of accesses, so it also finds races with one processor.
func init() { runtime.GOMAXPROCS(1) }
