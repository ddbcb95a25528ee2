package procinfo

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// processLookupsShown limits how many processes an alert names.
const processLookupsShown = 3

// Find finds the sender of a netlink request by its netlink port. By default, that port is the sender's PID in its own
// PID namespace. If no process matches, others lists processes in the network namespace. Searches are rate limited.
func (c *SenderFinder) Find(netns string, port uint32) (process string, pid int, others []string) {
	var st unix.Stat_t
	if unix.Stat(netns, &st) != nil || !c.takeTurn() {
		return "", 0, nil
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return "", 0, nil
	}
	inside := fmt.Sprintf("net:[%d]", st.Ino)
	for _, e := range entries {
		n, err := strconv.Atoi(e.Name())
		if err != nil || n == os.Getpid() {
			continue
		}
		if link, err := os.Readlink("/proc/" + e.Name() + "/ns/net"); err != nil || link != inside {
			continue
		}
		name, innerPID := processStatus(n)
		if port != 0 && uint32(innerPID) == port {
			return name, n, nil
		}
		if len(others) < processLookupsShown {
			others = append(others, fmt.Sprintf("%s (pid %d)", name, n))
		}
	}
	return "", 0, others
}

// processStatus returns a process's name, made printable, and its number in its own PID namespace.
func processStatus(pid int) (name string, innerPID int) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return "?", 0
	}
	for _, line := range strings.Split(string(b), "\n") {
		key, value, _ := strings.Cut(line, ":")
		fields := strings.Fields(value)
		switch {
		case key == "Name":
			name = strings.Trim(strconv.QuoteToASCII(strings.TrimSpace(value)), `"`)
		case key == "NSpid" && len(fields) > 0:
			innerPID, _ = strconv.Atoi(fields[len(fields)-1])
		}
	}
	return name, innerPID
}

// processLookupPace is the minimum interval between searches of /proc, for all workloads together.
const processLookupPace = 200 * time.Millisecond

// SenderFinder finds the process behind a netlink request.
type SenderFinder struct{ last atomic.Int64 } // Unix nanoseconds

// takeTurn reports whether a search may run now, and if so, starts the pause before the next one.
func (c *SenderFinder) takeTurn() bool {
	now := time.Now().UnixNano()
	last := c.last.Load()
	return now-last >= int64(processLookupPace) && c.last.CompareAndSwap(last, now)
}
