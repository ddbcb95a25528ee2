// Command bulkhead is the command-line client that inspects traffic and manages policies and modes. It has no state of
// its own. All commands except those that work on files use the daemon's unix socket.
//
// Exit codes: 0 done, 1 an error, 2 wrong usage, 3 refused or denied. An interrupted command dies from its signal.
package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/idle"
)

// heapTarget makes the garbage collector work harder before the largest permitted input takes 1 GiB, in bytes.
const heapTarget = 768 << 20

func main() {
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go also logs the errors that it returns
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapTarget)
	}
	if len(os.Args) > 1 && os.Args[1] == clusterconn.TunnelCommand {
		idle.Shrink() // a tunnel counts toward the memory of the daemon's container
	}
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go exitOnSignal(signals, stop)

	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	if code == cli.ExitInterrupted {
		select {} // exitOnSignal ends the process with the signal that it received
	}
	os.Exit(code)
}

// exitDelay is how long a command has to end after a signal. A request to the daemon is canceled within milliseconds.
const exitDelay = 500 * time.Millisecond

// exitOnSignal waits for a signal and calls stop to cancel the command. If the process is still running after that
// delay, exitOnSignal ends it, because a command that waits for input or computes does not notice the cancellation.
func exitOnSignal(signals <-chan os.Signal, stop func()) {
	s := <-signals
	signal.Reset() // a second signal ends the process immediately
	stop()
	time.Sleep(exitDelay)
	cli.Closing.Lock() // waits for a cleanup that run has begun; never unlocked, because the process ends
	number := s.(syscall.Signal)
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Signal(number) // dying from the signal makes a calling shell script end too
	}
	time.Sleep(exitDelay)
	os.Exit(128 + int(number)) // reached if the signal is ignored, as in background jobs
}
