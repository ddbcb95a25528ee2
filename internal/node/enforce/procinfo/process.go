// Package procinfo finds the sockets and processes of a network namespace.
package procinfo

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// processShare limits process lookups to 1/processShare of a CPU.
	processShare = 20
	// processText limits the bytes of text taken from a process.
	processText = 200
	// maxPasswd limits the bytes that are read from a container's /etc/passwd.
	maxPasswd = 64 << 10
)

// Finder finds the process that opened a connection, using sock_diag and /proc.
type Finder struct{ budget budget }

// Of finds the process whose socket matches one of the records. It returns nil if the CPU budget is used up.
func (p *Finder) Of(netns string, records []flow.Record) *flow.Process {
	return p.withinBudget(func(end time.Duration) *flow.Process {
		process := processOf(netns, records, end)
		if process.PID != 0 {
			process.NotInImage = notInImage(process.PID, processIDs(), end)
		}
		return process
	})
}

// NotInImage finds a process that was not in the image, and has a TCP socket for the server of one of the records. It
// returns nil if there is none, or the CPU budget is used up.
func (p *Finder) NotInImage(netns string, records []flow.Record) *flow.Process {
	return p.withinBudget(func(end time.Duration) *flow.Process {
		conn, err := OpenDiag(netns)
		if err != nil {
			return nil
		}
		defer conn.Close()
		sockets, _ := conn.TCP() // an incomplete list errs towards no finding
		for _, s := range sockets.Open {
			isServer := func(r flow.Record) bool { return s.Remote == netip.AddrPortFrom(r.Server, r.Port) }
			if !slices.ContainsFunc(records, isServer) || threadTime() > end {
				continue
			}
			inode, uid, _ := conn.Owner(unix.IPPROTO_TCP, s.Local, s.Remote)
			if inode == 0 { // it was closed
				continue
			}
			pid := socketOwner(netns, inode, end)
			if why := notInImage(pid, processIDs(), end); why != "" {
				process := describeProcess(pid, uid)
				process.NotInImage = why
				return process
			}
		}
		return nil
	})
}

// withinBudget calls search with the CPU time of its thread at which it must give up, unless the budget is used up.
func (p *Finder) withinBudget(search func(end time.Duration) *flow.Process) (found *flow.Process) {
	p.budget.spend(processShare, func(end time.Duration) { found = search(end) })
	return found
}

func processOf(netns string, records []flow.Record, end time.Duration) *flow.Process {
	var inode, uid uint32
	for i := range records {
		var err error
		inode, uid, err = firewall.SocketOf(netns, &records[i])
		if !errors.Is(err, unix.ENOENT) {
			break // the socket was found, or the lookup failed
		}
	}
	if inode == 0 {
		return &flow.Process{}
	}
	pid := socketOwner(netns, inode, end)
	if pid == 0 {
		return &flow.Process{User: fmt.Sprintf("uid %d", uid)}
	}
	return describeProcess(pid, uid)
}

// socketOwner finds the process in a network namespace that has a socket. It returns zero if there is none or the CPU
// budget is used up.
func socketOwner(netns string, inode uint32, end time.Duration) int {
	inside := networkAt(netns)
	if inside == "" {
		return 0
	}
	for _, pid := range processIDs() { // search the oldest process first, because its children may have inherited the socket
		if threadTime() > end {
			return 0
		}
		if networkOf(pid) == inside && hasSocket(pid, socketLink(inode), end) {
			return pid
		}
	}
	return 0
}

// processIDs lists the processes of the node in ascending order, as far as they can be read.
func processIDs() (pids []int) {
	proc, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1)
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// networkAt is like networkOf for the path of a namespace.
func networkAt(netns string) string {
	var st unix.Stat_t
	if unix.Stat(netns, &st) != nil {
		return ""
	}
	return fmt.Sprintf("net:[%d]", st.Ino)
}

func hasSocket(pid int, socket string, end time.Duration) bool {
	for link := range descriptors(pid, end) {
		if link == socket {
			return true
		}
	}
	return false
}

// descriptors yields the links of the file descriptors of a process, until the CPU time of the thread reaches end.
func descriptors(pid int, end time.Duration) iter.Seq[string] {
	return func(yield func(string) bool) {
		path := fmt.Sprintf("/proc/%d/fd/", pid)
		dir, err := os.Open(path)
		if err != nil {
			return
		}
		defer dir.Close()
		for threadTime() <= end {
			fds, err := dir.Readdirnames(256)
			for _, fd := range fds {
				if link, err := os.Readlink(path + fd); err == nil && !yield(link) {
					return
				}
			}
			if err != nil { // the end of the list
				return
			}
		}
	}
}

// describeProcess names a process. It never includes arguments that could be secrets.
func describeProcess(pid int, uid uint32) *flow.Process {
	at := fmt.Sprintf("/proc/%d/", pid)
	p := &flow.Process{PID: pid, User: containerUser(at, uid)}
	exe, _ := os.Readlink(at + "exe")
	comm, _ := os.ReadFile(at + "comm")
	p.Command = ShortText(commandName(exe, string(comm), readInside(at, "cmdline")))
	p.Image = ShortText(containerOf(pid).Image)
	return p
}

// containerOf describes the container of a process. It is zero if there is none.
func containerOf(pid int) runtimes.Description {
	if id := containerIDOf(pid); id != "" {
		return runtimes.Describe(id)
	}
	return runtimes.Description{}
}

// NameSidecar adds its container to a process, unless that is the workload with the given ID, or belongs to a pod. It
// returns p, which may be nil.
func NameSidecar(p *flow.Process, workload string) *flow.Process {
	if p != nil && p.PID != 0 {
		p.Sidecar = sidecarName(containerIDOf(p.PID), workload, runtimes.Describe)
	}
	return p
}

func sidecarName(container, workload string, describe func(id string) runtimes.Description) string {
	if container == "" || container == workload {
		return ""
	}
	name := describe(container).Name
	if isPod := strings.Contains(name, "/"); isPod {
		return ""
	}
	return ShortText(name)
}

// containerIDOf returns the ID of the container of a process, or "".
func containerIDOf(pid int) string {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if ids := containerID.FindAllString(string(groups), -1); len(ids) > 0 {
		return ids[len(ids)-1]
	}
	return ""
}

// containerID matches the container ID in the name of a control group, for all runtimes.
var containerID = regexp.MustCompile(`\b[0-9a-f]{64}\b`)

// containerUser returns the name of a host UID inside the container.
func containerUser(proc string, uid uint32) string {
	own := uid
	ranges, _ := os.ReadFile(proc + "uid_map")
	for line := range strings.Lines(string(ranges)) {
		var inside, outside, n uint32
		if _, err := fmt.Sscan(line, &inside, &outside, &n); err == nil && uid >= outside && uid-outside < n {
			own = inside + (uid - outside)
			break
		}
	}
	for line := range strings.Lines(readInside(proc+"root", "etc/passwd")) {
		if f := strings.Split(line, ":"); len(f) > 2 && f[2] == strconv.FormatUint(uint64(own), 10) {
			return ShortText(f[0])
		}
	}
	return fmt.Sprintf("uid %d", own)
}

// readInside reads a file of a container without following links out of it. It returns "" if the file does not exist.
func readInside(root, name string) string {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(dir)
	fd, err := unix.Openat2(dir, name, &unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return ""
	}
	buf := make([]byte, maxPasswd)
	n, _ := unix.Pread(fd, buf, 0)
	return string(buf[:max(n, 0)])
}

// ShortText truncates text from a process to processText bytes of valid UTF-8.
func ShortText(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), processText)], "")
}
