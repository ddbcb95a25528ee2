package nft

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// graceFallback replaces a grace period where the kernel offers none: with one CPU, or with nohz_full.
const graceFallback = 20 * time.Millisecond

// grace lets concurrent callers of [AwaitPackets] share a grace period, and thus a thread.
var grace struct {
	running sync.Mutex
	begun   atomic.Uint64
}

// AwaitPackets returns when every packet that is now in a hook has left it, usually after about 10 ms. A commit does not
// wait for these packets.
func AwaitPackets() {
	before := grace.begun.Load()
	grace.running.Lock()
	defer grace.running.Unlock()
	if !grace.begun.CompareAndSwap(before, before+1) {
		return // a whole period has passed since the call
	}

	// Hooks run under the RCU read lock, and this command waits for an RCU grace period.
	const commandGlobal = 1 // MEMBARRIER_CMD_GLOBAL
	if _, _, errno := unix.Syscall(unix.SYS_MEMBARRIER, commandGlobal, 0, 0); errno != 0 || runtime.NumCPU() == 1 {
		time.Sleep(graceFallback)
	}
}
