// Package flowlog turns the NFLOG messages ([Reader]) and set counters ([Meter]) of a network namespace into flow
// records.
package flowlog

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// What we chose.
const (
	// logBatch is what the kernel gathers before it wakes us, in bytes: some 60 messages.
	logBatch = 16 << 10
	// logBatchMessages ends a batch by number, so that no message ever waits for room.
	logBatchMessages = 48
	// logWait is how long a message may wait for company, in hundredths of a second. With it an
	// operator sees a connection after 10 ms at most, while the process that opened it is mostly there, and
	// a flood wakes us 100 times a second or once a batch.
	logWait = 1
	// readerBuffer is the kernel's receive buffer: what may come while we are busy, some 5,000
	// messages. It bounds what a flood costs; beyond it messages are lost and counted.
	readerBuffer = 1 << 20
)

// ReaderConfig says which flow log to read.
type ReaderConfig struct {
	Namespace string // path of the network namespace; empty: the process's own, where guards log
	Workload  string // goes into every record; empty for guards, whose ifindex tells the workload
	Group     uint16 // NFLOG group; 0: LogGroup
	Buffer    int    // receive buffer in bytes; 0: 1 MiB
	// Confirm holds every record against the sets of the namespace's own table: what our rules did not
	// remember they did not log. For a namespace with somebody else in it.
	Confirm bool
	// Probe says that a record is of a packet that we sent for a [Trace], whose element is taken out again,
	// perhaps before the record is read; nil: there is none.
	Probe func(*flow.Record) bool
}

// ReaderStats counts what came out of a flow log. All figures only grow.
type ReaderStats struct {
	Records   uint64 // handed on
	Lost      uint64 // log messages that the kernel could not deliver to us; exact, known with the next one
	Overruns  uint64 // how often the kernel said that the receive buffer was full
	Malformed uint64 // packets that could not be read, or only in part
	Foreign   uint64 // messages to our group by a rule that is not ours
	Forged    uint64 // messages that look like ours, of packets that our rules never saw; not handed on
	Doubtful  uint64 // messages that could not be confirmed, since the kernel did not answer; not handed on
	Held      uint64 // how often this log had used up its share of Readers and was left to wait
}

// Reader reads the flow log of one namespace. One socket may hold a group in a namespace: a second
// Reader, or another program, gets EPERM.
//
// While it is open the namespace lives on.
type Reader struct {
	cfg     ReaderConfig
	sock    *netlink.Listener
	confirm *confirmer // nil: not needed
	next    uint32     // sequence number of the message to come

	records, lost, overruns, malformed, foreign, forged, doubtful, held atomic.Uint64

	emptied atomic.Int64 // see Emptied; Unix nanoseconds
}

// NewReader takes the log group of a namespace. From then on the kernel keeps records for Run.
//
// Errors: EPERM when somebody else reads this group in this namespace.
// Source: net/netfilter/nfnetlink_log.c.
func NewReader(cfg ReaderConfig) (*Reader, error) {
	if cfg.Group == 0 {
		cfg.Group = nftnames.LogGroup
	}
	if cfg.Buffer == 0 {
		cfg.Buffer = readerBuffer
	}
	sock, err := netlink.Listen(cfg.Namespace, unix.NETLINK_NETFILTER, cfg.Buffer)
	if err != nil {
		return nil, fmt.Errorf("flow log: %w", err)
	}
	group := nflog.Group{Number: cfg.Group, Snap: nftnames.LogSnapLen, Messages: logBatchMessages, Bytes: logBatch, Wait: logWait}
	if err = group.Take(sock); err != nil {
		_ = sock.Close()
		hint := ""
		if errors.Is(err, unix.EPERM) { // the kernel's answer to both
			hint = "; another program reads it, or CAP_NET_ADMIN is missing"
		}
		return nil, fmt.Errorf("flow log: take NFLOG group %d in %s: %w%s", cfg.Group, netns.Name(cfg.Namespace), err, hint)
	}
	r := &Reader{cfg: cfg, sock: sock}
	if cfg.Confirm {
		if r.confirm, err = openConfirmer(cfg.Namespace); err != nil {
			return nil, errors.Join(fmt.Errorf("flow log: %w", err), r.Close())
		}
	}
	return r, nil
}

// Run hands every record to f until the context ends or Close is called, and then returns nil. Any
// other error is the socket's. f is called by one goroutine and must not block for long: while it
// does, the kernel's buffer fills.
func (r *Reader) Run(ctx context.Context, f func(flow.Record)) error {
	return r.RunGuards(ctx, func(rec flow.Record, _ int) { f(rec) })
}

// RunGuards is Run for a log that guards write to: ifindex is the host's end of the workload's veth,
// zero for what was logged on the way out.
func (r *Reader) RunGuards(ctx context.Context, f func(rec flow.Record, ifindex int)) error {
	buffer := &decodeBuffer{}
	err := r.sock.Run(ctx, make([]byte, netlink.ReadSize), func(b []byte, lost error) {
		if lost != nil {
			r.overruns.Add(1) // how many went is told by the next sequence number
			return
		}
		r.batch(buffer, b, time.Now(), f)
	})
	if err != nil {
		return fmt.Errorf("flow log: read: %w", err)
	}
	return nil
}

// Stats may be called from any goroutine, also after Close.
func (r *Reader) Stats() ReaderStats {
	return ReaderStats{
		Records: r.records.Load(), Lost: r.lost.Load(), Overruns: r.overruns.Load(),
		Malformed: r.malformed.Load(), Foreign: r.foreign.Load(), Forged: r.forged.Load(),
		Doubtful: r.doubtful.Load(), Held: r.held.Load(),
	}
}

// Close gives the group back and ends Run. Records that wait in the kernel are gone.
func (r *Reader) Close() error {
	if r == nil {
		return nil
	}
	return errors.Join(r.sock.Close(), r.confirm.close())
}
