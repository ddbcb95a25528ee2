package procinfo

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// openShare and callerShare limit [Foreign.OpenCalls] and [Foreign.Caller] to 0.5 % and 0.4 % of a CPU.
	openShare   = 200
	callerShare = 250
	// maxProcesses limits the processes of the node that are examined.
	maxProcesses = 1 << 15
	// maxForeignCalls limits the calls that are returned for one namespace.
	maxForeignCalls = 64
)

// Foreign finds the calls of programs that were not in their image. It examines each process once, and reads sockets only
// where such a program runs, so its usual cost does not depend on the number of connections. It is safe for concurrent use.
type Foreign struct {
	open, callers budget

	mu        sync.Mutex
	processes map[int]*examined // by PID
	inside    map[string][]int  // PIDs by the result of networkOf
}

// examined is a process with the result of its last examination.
type examined struct {
	network string
	exe     file   // another one means that the process has called exec, or that its PID was reused
	why     string // the result of notInImage
}

// ForeignCall is an open TCP connection that such a program has made.
type ForeignCall struct {
	OpenConnection
	Process *flow.Process
}

// OpenCalls returns the calls in each of some network namespaces, once for each process, server and port. It takes the
// namespaces in random order, so that it does not always omit the same ones when the CPU budget is used up.
func (f *Foreign) OpenCalls(namespaces []string) [][]ForeignCall {
	out := make([][]ForeignCall, len(namespaces))
	list := sync.OnceFunc(func() { f.list(true) })
	for _, i := range rand.Perm(len(namespaces)) {
		if network := networkAt(namespaces[i]); network != "" {
			f.open.spend(openShare, func(end time.Duration) {
				list()
				out[i] = callsOf(namespaces[i], f.foreignIn(network, end), end)
			})
		}
	}
	return out
}

// Caller returns the process that has the client's socket of a record, if its program was not in the image. It returns nil
// otherwise, or if the CPU budget is used up.
func (f *Foreign) Caller(netns string, r *flow.Record) (caller *flow.Process) {
	f.callers.spend(callerShare, func(end time.Duration) {
		network := networkAt(netns)
		if network == "" {
			return
		}
		f.list(false)
		suspects := f.foreignIn(network, end)
		if len(suspects) == 0 {
			return
		}
		inode, uid, _ := firewall.SocketOf(netns, r) // no process has a socket that is closed
		if s, found := socketsOf(suspects, end)[socketLink(inode)]; found {
			caller = s.describe(uid)
		}
	})
	return caller
}

// list updates the processes of the node. It reads the namespaces of the new ones, or of all.
func (f *Foreign) list(all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pids := processIDs()
	pids = pids[:min(len(pids), maxProcesses)]
	known := f.processes
	f.processes = make(map[int]*examined, len(pids))
	f.inside = make(map[string][]int, len(f.inside))
	self := os.Getpid() // its threads enter the namespaces of workloads
	for _, pid := range pids {
		if pid == self {
			continue
		}
		p := known[pid]
		if p == nil || all && p.network != networkOf(pid) {
			p = &examined{network: networkOf(pid)}
		}
		f.processes[pid] = p
		f.inside[p.network] = append(f.inside[p.network], pid)
	}
}

// suspect is a process whose program was not in the image.
type suspect struct {
	pid int
	why string
}

func (s suspect) describe(uid uint32) *flow.Process {
	p := describeProcess(s.pid, uid)
	p.NotInImage = s.why
	return p
}

// foreignIn returns the suspects in a network namespace.
func (f *Foreign) foreignIn(network string, end time.Duration) (out []suspect) {
	f.mu.Lock()
	defer f.mu.Unlock()
	results := map[file]string{} // the workers of a server share their program, and its mount implies their container
	for _, pid := range f.inside[network] {
		p := f.processes[pid]
		exe, runs := statFile(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/exe", pid))
		if runs && exe != p.exe {
			why, known := results[exe]
			if !known {
				why = notInImage(pid, f.inside[network], end)
				if threadTime() > end { // the examination may be incomplete, so the next search repeats it
					break
				}
			}
			p.exe, p.why = exe, why
		}
		// A process that ends during its examination yields "", which must not stand for the others.
		_, known := results[exe]
		isFirstOfProgram := runs && !known
		if isFirstOfProgram && (p.why != "" || networkOf(pid) == network) {
			results[exe] = p.why
		}
		if runs && p.why != "" {
			out = append(out, suspect{pid, p.why})
		}
	}
	return out
}

// socketsOf returns suspects by the links of their file descriptors.
func socketsOf(suspects []suspect, end time.Duration) map[string]suspect {
	owners := map[string]suspect{}
	for _, s := range suspects {
		for link := range descriptors(s.pid, end) {
			owners[link] = s
		}
	}
	return owners
}

// callsOf returns the established connections of which a suspect is the client.
func callsOf(netns string, suspects []suspect, end time.Duration) (out []ForeignCall) {
	owners := socketsOf(suspects, end)
	if len(owners) == 0 {
		return nil
	}
	type socket struct {
		OpenConnection
		uid uint32
	}
	calls := map[suspect]map[netip.AddrPort]socket{}
	starts := map[suspect]time.Duration{}
	_ = eachOpen(netns, func(c OpenConnection, a sockdiag.Activity) { // an incomplete list errs towards no finding
		s, isForeign := owners[socketLink(a.Inode)]
		if !isForeign || c.Direction != policy.Egress || len(calls[s]) == maxForeignCalls {
			return
		}
		if calls[s] == nil {
			calls[s] = map[netip.AddrPort]socket{}
			starts[s], _ = startOf(s.pid)
		}
		calls[s][netip.AddrPortFrom(c.Server, c.Port)] = socket{c, a.UID}
	})

	// The newest processes come first, so that those which were reported earlier do not use up the limit.
	newestFirst := func(a, b suspect) int { return cmp.Or(cmp.Compare(starts[b], starts[a]), cmp.Compare(b.pid, a.pid)) }
	for _, s := range slices.SortedFunc(maps.Keys(calls), newestFirst) {
		for _, server := range slices.SortedFunc(maps.Keys(calls[s]), netip.AddrPort.Compare) {
			if len(out) == maxForeignCalls {
				return out
			}
			c := calls[s][server]
			out = append(out, ForeignCall{c.OpenConnection, s.describe(c.uid)})
		}
	}
	return out
}
