package procinfo

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Refusal is a way in which a connection fails at a closed port.
type Refusal int

const (
	SentReset     Refusal = iota // the namespace refused a TCP connection, or reset one
	NoUDPPort                    // a datagram arrived at a closed port of the namespace
	ConnectFailed                // a TCP connection from the namespace was refused
	refusalKinds
)

// refusalCounters maps SNMP counters (RFC 4022, RFC 4113) to the refusals that they count.
var refusalCounters = map[string]Refusal{
	"Tcp:OutRsts":      SentReset,
	"Udp:NoPorts":      NoUDPPort,
	"Udp6NoPorts":      NoUDPPort,
	"Tcp:AttemptFails": ConnectFailed,
}

// Refusals tracks the kernel's counters of refused connections in a namespace. If they have not changed since a
// connection began, that connection was accepted, even if its listener has closed since. The zero value is ready for use.
type Refusals struct {
	mu      sync.Mutex
	read    time.Time
	counts  [refusalKinds]uint64
	changed [refusalKinds]time.Time // the first reading that showed the current count
}

// NoneSince reports whether the namespace has certainly had no such refusal between from and to. It reads the
// counters unless it has done so after to.
func (r *Refusals) NoneSince(path string, kind Refusal, from, to time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	stale := r.read.Before(to) || now.Before(to)
	if stale && r.changed[kind].Before(from) {
		counts, err := readRefusals(path)
		if err != nil {
			return false
		}
		for k := range counts {
			if counts[k] != r.counts[k] {
				r.changed[k] = time.Now()
			}
		}
		r.counts = counts
		r.read = now
	}
	return r.changed[kind].Before(from)
}

func readRefusals(path string) (counts [refusalKinds]uint64, err error) {
	var v4, v6 []byte
	err = netns.Enter(path, func() (err error) {
		v6, _ = os.ReadFile("/proc/thread-self/net/snmp6") // absent without IPv6
		v4, err = os.ReadFile("/proc/thread-self/net/snmp")
		return err
	})
	add := func(name, value string) {
		if kind, wanted := refusalCounters[name]; wanted {
			n, _ := strconv.ParseUint(value, 10, 64)
			counts[kind] += n
		}
	}
	// snmp alternates lines of names and of values; snmp6 has one name and value on each line.
	for lines := strings.Split(string(v4), "\n"); len(lines) >= 2; lines = lines[2:] {
		names := strings.Fields(lines[0])
		values := strings.Fields(lines[1])
		for i := range min(len(names), len(values)) {
			add(names[0]+names[i], values[i])
		}
	}
	for fields := strings.Fields(string(v6)); len(fields) >= 2; fields = fields[2:] {
		add(fields[0], fields[1])
	}
	return counts, err
}
