package nft

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// rcuFallback replaces the wait for RCU readers where the kernel offers none: with one CPU, or with nohz_full.
const rcuFallback = 20 * time.Millisecond

// rcuWait lets concurrent callers of [AwaitPackets] share one wait, and thus a thread.
var rcuWait struct {
	running sync.Mutex
	begun   atomic.Uint64
}

// AwaitPackets returns when every packet that is now in a hook has left it, usually after about 10 ms. A commit does not
// wait for these packets.
func AwaitPackets() {
	before := rcuWait.begun.Load()
	rcuWait.running.Lock()
	defer rcuWait.running.Unlock()
	if !rcuWait.begun.CompareAndSwap(before, before+1) {
		return // another caller has begun and finished a wait since the call
	}

	// Hooks run under the RCU read lock, and this command waits for all RCU readers.
	const commandGlobal = 1 // MEMBARRIER_CMD_GLOBAL
	if _, _, errno := unix.Syscall(unix.SYS_MEMBARRIER, commandGlobal, 0, 0); errno != 0 || runtime.NumCPU() == 1 {
		time.Sleep(rcuFallback)
	}
}
