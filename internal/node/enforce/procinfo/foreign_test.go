package procinfo

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// Both addresses are on the loopback interface of each pod.
var (
	podAddr    = netip.MustParseAddr("192.0.2.1")
	serverAddr = netip.MustParseAddrPort("192.0.2.2:5432")
)

// pod is a network namespace with a server. Its processes are instances of sleep that have inherited connections.
type pod struct {
	t    testing.TB
	path string
}

func newPod(t testing.TB) *pod {
	ns, err := netns.Scratch()
	p := &pod{t: t}
	p.must(err)
	t.Cleanup(func() { _ = ns.Close() })
	p.path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd())
	p.must(netns.Enter(p.path, func() error {
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1, Name: "lo"}}
		if err := netlink.LinkSetUp(lo); err != nil {
			return err
		}
		if err := netlink.AddrAdd(lo, &netlink.Addr{IPNet: &net.IPNet{IP: podAddr.AsSlice(), Mask: net.CIDRMask(24, 32)}}); err != nil {
			return err
		}
		l, err := net.Listen("tcp4", serverAddr.String())
		if err == nil {
			t.Cleanup(func() { _ = l.Close() })
		}
		return err
	}))
	return p
}

func (p *pod) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// run starts a program with connections to the server, and returns the record of the last one.
func (p *pod) run(path string, connections int) (pid int, r *flow.Record) {
	r = &flow.Record{Client: podAddr, Server: serverAddr.Addr(), Protocol: identity.TCP, Port: serverAddr.Port()}
	cmd := exec.Command(path, "600")
	p.must(netns.Enter(p.path, func() error {
		for range connections {
			c, err := net.DialTCP("tcp4", &net.TCPAddr{IP: podAddr.AsSlice()}, net.TCPAddrFromAddrPort(serverAddr))
			if err != nil {
				return err
			}
			defer c.Close()
			f, err := c.File()
			if err != nil {
				return err
			}
			defer f.Close()
			r.ClientPort = c.LocalAddr().(*net.TCPAddr).AddrPort().Port()
			cmd.ExtraFiles = append(cmd.ExtraFiles, f)
		}
		return cmd.Start()
	}))
	p.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return cmd.Process.Pid, r
}

// drop is like run for a new copy of sleep.
func (p *pod) drop(connections int) (pid int, r *flow.Record) {
	time.Sleep(3 * tick) // the start of the pod is rounded up, and the time of a file down
	original, err := exec.LookPath("sleep")
	p.must(err)
	copied := filepath.Join(p.t.TempDir(), "sleep")
	p.must(exec.Command("cp", original, copied).Run())
	return p.run(copied, connections)
}

func TestForeignCallBesideOwn(t *testing.T) {
	roottest.Need(t)
	var f Foreign
	p, quiet := newPod(t), newPod(t)
	quiet.run("sleep", 1)
	quiet.drop(0)
	_, own := p.run("sleep", 2)
	if got := f.OpenCalls([]string{p.path}); len(got[0]) > 0 {
		t.Errorf("got %+v before a program was dropped, want no call", got)
	}

	pid, dropped := p.drop(2)
	if got := f.Caller(p.path, dropped); got == nil || got.PID != pid || got.NotInImage != program.Written {
		t.Errorf("got the caller %v, want process %d", got, pid)
	}
	if got := f.Caller(p.path, own); got != nil {
		t.Errorf("got the caller %v for the image's program, want none", got)
	}
	got := f.OpenCalls([]string{p.path, quiet.path})
	if len(got[0]) != 1 || got[0][0].Process.PID != pid || got[0][0].Port != serverAddr.Port() || len(got[1]) > 0 {
		t.Errorf("got %+v, want one call of process %d", got, pid)
	}
}

func TestForeignCallHidesNoOther(t *testing.T) {
	roottest.Need(t)
	p := newPod(t)
	p.run("sleep", 0)
	first, _ := p.drop(2)
	second, _ := p.drop(2)
	got := new(Foreign).OpenCalls([]string{p.path})[0]
	if len(got) != 2 || got[0].Process.PID != second || got[1].Process.PID != first {
		t.Errorf("got %+v, want one call of process %d, then one of %d", got, second, first)
	}
}

// The program of the workers is not on an overlay, so that examining one of them reads all others.
func TestManyWorkersHideNoProgram(t *testing.T) {
	roottest.Need(t)
	p := newPod(t)
	for range 300 {
		p.run("sleep", 0)
	}
	p.drop(1)

	var f Foreign
	for range 10 {
		f.open = budget{} // as after the pause between checks
		if len(f.OpenCalls([]string{p.path})[0]) > 0 {
			return
		}
	}
	t.Error("ten checks did not find the dropped program")
}

func TestStarted(t *testing.T) {
	before := time.Now()
	cmd := exec.Command("true")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if got := Started(cmd.Process.Pid); got.Before(before.Add(-tick)) || time.Until(got) > tick {
		t.Errorf("got %v, want a time between %v and now", got, before)
	}
	if err := cmd.Wait(); err != nil || !Started(cmd.Process.Pid).IsZero() {
		t.Errorf("got a start after the process ended with %v", err)
	}
}

func TestBudgetEndsSearches(t *testing.T) {
	var b budget
	searches := 0
	for range 20 {
		b.spend(1e6, func(end time.Duration) {
			searches++
			for threadTime() <= end {
				processIDs()
			}
		})
	}
	if most := int(processBurst/processTime) + 1; searches == 0 || searches > most {
		t.Errorf("got %d searches, want 1 to %d", searches, most)
	}
}

// BenchmarkForeign measures the CPU time of checks on a node with 110 pods, 330 processes in them, and 10,230 connections.
// One pod also runs a dropped program.
func BenchmarkForeign(b *testing.B) {
	roottest.Need(b)
	var paths []string
	var last *flow.Record
	for i := range 110 {
		p := newPod(b)
		paths = append(paths, p.path)
		for range 3 {
			_, last = p.run("sleep", 31)
		}
		if i == 0 {
			p.drop(1)
		}
	}

	f := &Foreign{}
	measure := func(name string, check func(b *testing.B)) {
		b.Run(name, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			start := threadTime()
			for b.Loop() {
				f.open, f.callers = budget{}, budget{}
				check(b)
			}
			b.ReportMetric(1000*(threadTime()-start).Seconds()/float64(b.N), "cpu-ms/op")
		})
	}
	measure("start", func(*testing.B) {
		f = &Foreign{}
		f.OpenCalls(paths)
	})
	measure("open", func(b *testing.B) {
		if got := f.OpenCalls(paths); len(got[0]) != 1 {
			b.Fatalf("got %+v, want the call of the dropped program", got[0])
		}
	})
	measure("first-packet", func(*testing.B) { f.Caller(paths[109], last) })
}
