package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// The environment of a case.
const (
	envDir       = "BULKHEAD_SCALE_DIR"        // for the daemon's state and log
	envCgroup    = "BULKHEAD_SCALE_CGROUP"     // for the daemon; empty if there is none
	envCPUCgroup = "BULKHEAD_SCALE_CPU_CGROUP" // in which a case may create others; empty if there is none
	envBin       = "BULKHEAD_BIN"
)

// memoryLimit protects the machine from a daemon that grows without bound, in bytes.
const memoryLimit = 6 << 30

// A thread that enters a pod's namespace must not be the main thread: the plugin takes the namespace of process 1 for
// the host's.
func init() { runtime.LockOSThread() }

func isIsolated() bool { return os.Getenv(envDir) != "" && os.Getpid() == 1 }

// runIsolated runs a case as the first process of new namespaces, which writes its rows to out. The caller has the turn.
func runIsolated(ctx context.Context, name, baseline string, out io.Writer, t turn) ([]sample, error) {
	bin, err := lab.FindBin("")
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("/var/tmp", "bulkhead-scale-") // /tmp is often a tmpfs, whose writes are not counted
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := installPrograms(cmp.Or(baseline, bin), dir); err != nil {
		return nil, err
	}
	cgroup, cpu := makeCgroup("memory", filepath.Base(dir)), makeCgroup("cpu", filepath.Base(dir))
	defer removeCgroup(cgroup)
	defer removeCgroup(cpu)
	if cgroup != "" {
		check(os.WriteFile(filepath.Join(cgroup, "memory.limit_in_bytes"), fmt.Append(nil, memoryLimit), 0))
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", name)
	cmd.Env = append(os.Environ(), envDir+"="+dir, envCgroup+"="+cgroup, envCPUCgroup+"="+cpu, envBin+"="+bin)
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(ends[0]), "samples"), os.NewFile(uintptr(ends[1]), "samples")
	defer ours.Close()
	cmd.Stdout = out
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	runtime.LockOSThread() // the signal is sent when the thread that started the case ends
	defer runtime.UnlockOSThread()
	if err := errors.Join(cmd.Start(), theirs.Close()); err != nil {
		return nil, err
	}
	samples, err := readSamples(ours, t)
	return samples, errors.Join(err, cmd.Wait())
}

// makeCgroup creates a cgroup below that of this process. It returns "" without cgroup v1, because in v2 a
// cgroup with processes cannot account for children separately.
func makeCgroup(controller, name string) string {
	own, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(own)) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 && slices.Contains(strings.Split(f[1], ","), controller) {
			dir := filepath.Join("/sys/fs/cgroup", controller, f[2], name)
			if os.Mkdir(dir, 0o755) == nil {
				return dir
			}
		}
	}
	return ""
}

// removeCgroup removes an empty cgroup, if there is one, and its children.
func removeCgroup(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	_ = os.Remove(dir)
}

// setUpIsolation makes the new network namespace the node. It can send from the addresses of remote pods.
func setUpIsolation() {
	check(unix.Mount("proc", "/proc", "proc", 0, ""))
	check(unix.Mount("tmpfs", "/run", "tmpfs", 0, ""))
	lo := must(netlink.LinkByName("lo"))
	check(netlink.LinkSetUp(lo))
	check(netlink.AddrAdd(lo, must(netlink.ParseAddr(gateway+"/32"))))
	for _, block := range []string{remoteBlock, stranger + "/32"} {
		check(netlink.RouteAdd(localRoute(lo, block)))
	}
	// A real node translates addresses, which makes the daemon filter masqueraded clients too.
	c := must(nftables.New())
	c.AddChain(&nftables.Chain{Table: c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "proxy"}), Name: "postrouting",
		Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource})
	check(c.Flush())
}

// localRoute delivers a block to the node.
func localRoute(lo netlink.Link, block string) *netlink.Route {
	return &netlink.Route{LinkIndex: lo.Attrs().Index, Dst: must(netlink.ParseIPNet(block)),
		Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST}
}

// measuredPrograms are the programs that a baseline replaces.
var measuredPrograms = []string{"bulkheadd", "bulkhead-cni"}

// installPrograms copies the measured programs. How a file entered the page cache changes the RSS of its process by
// several MiB, so every build must enter it in the same way.
func installPrograms(from, to string) error {
	for _, name := range measuredPrograms {
		content, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, name), content, 0o755); err != nil {
			return err
		}
	}
	return nil
}

func program(name string) string {
	if slices.Contains(measuredPrograms, name) {
		return workFile(name)
	}
	return filepath.Join(os.Getenv(envBin), name)
}

func workFile(name string) string { return filepath.Join(os.Getenv(envDir), name) }
