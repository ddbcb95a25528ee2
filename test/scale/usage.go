package main

import (
	"bytes"
	"cmp"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	mib = 1 << 20

	// The daemon is idle if it uses less than idleCPU within idleWindow.
	idleWindow = 200 * time.Millisecond
	idleCPU    = 4 * time.Millisecond
)

// figure returns the number after a label in a file of /proc or /sys.
func figure(file, label string) float64 {
	for line := range strings.Lines(string(must(os.ReadFile(file)))) {
		if rest, found := strings.CutPrefix(line, label); found {
			return must(strconv.ParseFloat(strings.Fields(rest)[0], 64))
		}
	}
	log.Fatalf("%s: no line with %q", file, label)
	return 0
}

func (n *node) proc(file string) string {
	return fmt.Sprintf("/proc/%d/%s", n.daemon.Process.Pid, file)
}

// peakMiB returns the highest resident memory since the daemon started.
func (n *node) peakMiB() float64 { return figure(n.proc("status"), "VmHWM:") / 1024 }

func (n *node) writtenMiB() float64 { return figure(n.proc("io"), "write_bytes:") / mib }

// kernelMiB returns the kernel memory of the daemon's cgroup. Without one it is the growth of the machine's
// unreclaimable slab, which includes the namespaces of the pods and needs a quiet machine.
func (n *node) kernelMiB() float64 {
	if cgroup := os.Getenv(envCgroup); cgroup != "" {
		return figure(filepath.Join(cgroup, "memory.kmem.usage_in_bytes"), "") / mib
	}
	return slabMiB() - n.kernelBefore
}

func slabMiB() float64 { return figure("/proc/meminfo", "SUnreclaim:") / 1024 }

func (n *node) reportMemory(title string) {
	peak := n.peakMiB()
	kernel := n.kernelMiB()
	row("peak RSS + kernel memory: "+title, "%.0f + %.0f = %.0f MiB", peak, kernel, peak+kernel)
	record("peak RSS: "+title, peak, "MiB")
	record("kernel memory: "+title, kernel, "MiB")
}

func readClock(id int32) time.Duration {
	var t unix.Timespec
	check(unix.ClockGettime(id, &t))
	return time.Duration(t.Nano())
}

// cpu returns the daemon's user and system time. The clock ID is that of clock_getcpuclockid(3).
func (n *node) cpu() time.Duration {
	const scheduled = 2 // CPUCLOCK_SCHED
	return readClock(int32(^n.daemon.Process.Pid<<3 | scheduled))
}

// isRunnable reports whether a thread of the daemon waits for a CPU or the disk. On a busy machine that looks like rest.
func (n *node) isRunnable() bool {
	return slices.ContainsFunc(must(filepath.Glob(n.proc("task/*/status"))), func(file string) bool {
		status, _ := os.ReadFile(file) // the thread may have ended
		return bytes.Contains(status, []byte("State:\tR")) || bytes.Contains(status, []byte("State:\tD"))
	})
}

// settle waits until the daemon is idle.
func (n *node) settle() {
	n.await("the daemon to be idle", func() bool {
		before := n.cpu()
		time.Sleep(idleWindow)
		return n.cpu()-before < idleCPU && !n.isRunnable()
	})
}

// cost returns the daemon's CPU time from an action until it is idle again.
func (n *node) cost(action func()) time.Duration {
	before := n.cpu()
	action()
	n.settle()
	return n.cpu() - before
}

// costSamples is the number of samples of a CPU time. A garbage collection falls into some of them, and is part of the cost.
const costSamples = 32

// meanCost repeats cost, and records the samples under a name. between, if not nil, runs after each of them.
func (n *node) meanCost(name string, action, between func()) time.Duration {
	var sum time.Duration
	for range costSamples {
		n.takeTurns()
		before := collections()
		cost := n.cost(action)
		sum += cost
		send(sample{name, cost.Seconds() * 1000, "ms", collections() - before})
		if between != nil {
			between()
		}
	}
	return sum / costSamples
}

// collections returns the number of garbage collections so far; see traceCollections.
func collections() int { return bytes.Count(must(os.ReadFile(workFile("log"))), []byte("\ngc ")) }

// traceCollections makes a Go program print a line for each collection.
const traceCollections = "GODEBUG=gctrace=1"

func median[T cmp.Ordered](samples []T) T {
	slices.Sort(samples)
	return samples[len(samples)/2]
}

func ms(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) }
