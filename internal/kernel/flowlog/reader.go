// Package flowlog turns the NFLOG messages ([Reader]) and set counters ([Meter]) of a network namespace into flow
// records.
//
// A record needs a matching set element. Root in a container can log with any prefix, and could read a secret one from
// the ruleset, but cannot change an owned table. If the daemon is over 45 seconds late, the element may have expired,
// and a record is accepted unless its log carried foreign messages before. To recover lost messages, the sets are also
// read every 10 s, or every 45 s while the log is silent.
package flowlog

import (
	"cmp"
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
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// Batching and buffering of the log.
const (
	// logBatch is the number of bytes that the kernel collects before it wakes the reader: about 60 messages.
	logBatch = 16 << 10
	// logBatchMessages ends a batch before logBatch is full.
	logBatchMessages = 48
	// logWait is the longest delay of a message, in hundredths of a second. A connection is thus seen within 10 ms,
	// while its process usually still exists. The timer wakes the reader at most 100 times a second; a flood also wakes it
	// for each full batch.
	logWait = 1
	// readerBuffer is the size of the receive buffer: about 5,000 messages. It limits the cost of a flood; further
	// messages are lost and counted.
	readerBuffer = 1 << 20
)

// ReaderConfig selects the flow log to read.
type ReaderConfig struct {
	Namespace string // path of the network namespace; empty for that of the process, where guards log
	Workload  string // copied into every record; empty for guards, whose ifindex identifies the workload
	Group     uint16 // NFLOG group; 0: LogGroup
	Buffer    int    // receive buffer in bytes; 0: 1 MiB
	// Confirm drops records that have no element in the sets of Bulkhead's table, because its rules did not log them.
	// Set it for namespaces with untrusted processes.
	Confirm bool
	// Probe reports whether a record belongs to a trace. The set element of a trace may be removed before its record is
	// read, so such a record is not counted as forged. Probe may be nil.
	Probe func(*flow.Record) bool
}

// ReaderStats has the cumulative counters of a flow log.
type ReaderStats struct {
	Records   uint64 // records delivered
	Lost      uint64 // messages that the kernel dropped; exact once the next one arrives
	Overruns  uint64 // times that the receive buffer was full
	Malformed uint64 // packets that could not be decoded, or only in part
	Foreign   uint64 // messages that another program's rule sent to the group
	Forged    uint64 // dropped messages with Bulkhead's prefix, of packets that its rules never saw
	Doubtful  uint64 // dropped messages that could not be confirmed or disproved
	Held      uint64 // times that the log exceeded its rate in Readers and had to wait
}

// Reader reads the flow log of one namespace, which it keeps alive until it is closed. Only one socket can bind a group
// in a namespace; any other gets EPERM.
type Reader struct {
	cfg     ReaderConfig
	sock    *netlink.Listener
	confirm *confirmer // nil without ReaderConfig.Confirm
	next    uint32     // the expected sequence number

	records, lost, overruns, malformed, foreign, forged, doubtful, held, unproven atomic.Uint64

	emptied atomic.Int64 // time of the last call to Emptied, in Unix nanoseconds
}

// NewReader binds the log group of a namespace. From then on the kernel queues records for Run. It fails with EPERM if
// another socket has bound the group.
//
// Source: net/netfilter/nfnetlink_log.c.
func NewReader(cfg ReaderConfig) (*Reader, error) {
	cfg.Group = cmp.Or(cfg.Group, nftnames.LogGroup)
	cfg.Buffer = cmp.Or(cfg.Buffer, readerBuffer)
	sock, err := netlink.Listen(cfg.Namespace, unix.NETLINK_NETFILTER, cfg.Buffer)
	if err != nil {
		return nil, fmt.Errorf("flow log: %w", err)
	}
	group := nflog.Group{
		Number:   cfg.Group,
		Snap:     nftnames.LogSnapLen,
		Messages: logBatchMessages,
		Bytes:    logBatch,
		Wait:     logWait,
	}
	if err = group.Take(sock); err != nil {
		_ = sock.Close()
		hint := ""
		if errors.Is(err, unix.EPERM) { // the kernel returns it for both causes
			hint = "; another program reads it, or CAP_NET_ADMIN is missing"
		}
		return nil, fmt.Errorf("flow log: take NFLOG group %d in %s: %w%s", cfg.Group, netns.Name(cfg.Namespace), err, hint)
	}
	r := &Reader{cfg: cfg, sock: sock}
	if cfg.Confirm {
		r.confirm = &confirmer{}
		if r.confirm.sock, err = nft.Open(cfg.Namespace); err != nil {
			return nil, errors.Join(fmt.Errorf("flow log: %w", err), r.Close())
		}
	}
	return r, nil
}

// Run calls f for each record until ctx ends or Close is called, and then returns nil. It returns early if the socket
// fails. f runs on one goroutine and must not block for long, because the receive buffer fills meanwhile.
func (r *Reader) Run(ctx context.Context, f func(flow.Record)) error {
	return r.RunGuards(ctx, func(rec flow.Record, _ int) { f(rec) })
}

// RunGuards is like Run, for the log of the guards. ifindex is the host end of the workload's veth, or zero for an
// outgoing packet.
func (r *Reader) RunGuards(ctx context.Context, f func(rec flow.Record, ifindex int)) error {
	buffer := &decodeBuffer{}
	err := r.sock.Run(ctx, make([]byte, netlink.ReadSize), func(b []byte, lost error) {
		if lost != nil {
			r.overruns.Add(1) // the next sequence number shows how many were lost
			return
		}
		r.batch(buffer, b, time.Now(), f)
	})
	if err != nil {
		return fmt.Errorf("flow log: read: %w", err)
	}
	return nil
}

// Stats returns the counters. It is safe for concurrent use, also after Close.
func (r *Reader) Stats() ReaderStats {
	return ReaderStats{
		Records:   r.records.Load(),
		Lost:      r.lost.Load(),
		Overruns:  r.overruns.Load(),
		Malformed: r.malformed.Load(),
		Foreign:   r.foreign.Load(),
		Forged:    r.forged.Load(),
		Doubtful:  r.doubtful.Load(),
		Held:      r.held.Load(),
	}
}

// Close unbinds the group and ends Run. Records that are queued in the kernel are lost.
func (r *Reader) Close() error {
	if r == nil {
		return nil
	}
	return errors.Join(r.sock.Close(), r.confirm.close())
}
