// Package logguard reads the flow log of a workload, reclaims it from other programs and counts lost and forged records.
package logguard

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
)

// searchEvery limits the searches for the program that holds a flow log, because each scans all processes.
const searchEvery = 30 * time.Second

// Node has the state that the logs of a node share.
type Node struct {
	Readers *firewall.Readers
	IsProbe func(*flow.Record) bool // reports whether a record belongs to a trace

	mu     sync.Mutex
	open   map[*firewall.Reader]struct{}
	closed firewall.ReaderStats // totals of the readers that are closed
}

// Count includes a reader in Totals. The caller must call closed after closing the reader.
func (n *Node) Count(r *firewall.Reader) (closed func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.open == nil {
		n.open = map[*firewall.Reader]struct{}{}
	}
	n.open[r] = struct{}{}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.open, r)
		add(&n.closed, r.Stats())
	}
}

// Totals returns the records, and the lost, malformed and forged messages, since the daemon started.
func (n *Node) Totals() firewall.ReaderStats {
	n.mu.Lock()
	defer n.mu.Unlock()
	total := n.closed
	for r := range n.open {
		add(&total, r.Stats())
	}
	return total
}

func add(total *firewall.ReaderStats, s firewall.ReaderStats) {
	total.Records += s.Records
	total.Lost += s.Lost + s.Doubtful
	total.Malformed += s.Malformed
	total.Forged += s.Forged
}

// Log is the flow log of one workload. It implements [monitor.Monitor]. Only Reader is safe for concurrent use.
type Log struct {
	scope   monitor.Scope
	node    *Node
	deliver func(flow.Record)

	reader   atomic.Pointer[firewall.Reader]
	closed   func()               // see Node.Count
	reported firewall.ReaderStats // of reader, at the last check
	missed   bool                 // records may have been missed since the counters were read
	taken    bool                 // another program has the log, and that has been reported
	searched time.Time            // the last search for that program
}

// New returns a Log that passes records to deliver after [Log.Follow].
func New(scope monitor.Scope, node *Node, deliver func(flow.Record)) *Log {
	return &Log{scope: scope, node: node, deliver: deliver}
}

// Reader returns nil while the namespace is closed or another program has the log.
func (l *Log) Reader() *firewall.Reader { return l.reader.Load() }

// Missed reports whether records may have been missed since the last call of Recovered.
func (l *Log) Missed() bool { return l.missed }

// Recovered records that the missed flows have been read from the sets.
func (l *Log) Recovered() { l.missed = l.Reader() == nil }

// Bind opens the flow log of the namespace. It fails with EPERM if another process reads it.
func (l *Log) Bind() (*firewall.Reader, error) {
	return firewall.NewReader(firewall.ReaderConfig{
		Namespace: l.scope.Record().NetNS,
		Workload:  l.scope.ID(),
		Confirm:   true,
		Probe:     l.node.IsProbe,
	})
}

// Follow starts reading the result of Bind. If that is nil, it first tries to reclaim the log.
func (l *Log) Follow(ns *firewall.Namespace, r *firewall.Reader) error {
	if r == nil {
		r = l.reclaim(ns)
	}
	if r == nil {
		return nil
	}
	onError := func(err error) { l.scope.Log().Error("flow log ended", "err", err) }
	if err := l.node.Readers.Add(r, l.deliver, onError); err != nil {
		return errors.Join(err, r.Close())
	}
	ns.LogTo(r)
	l.closed = l.node.Count(r)
	l.reported = firewall.ReaderStats{}
	l.taken = false
	l.reader.Store(r)
	l.scope.Warn("log", "")
	return nil
}

// reclaim takes the flow log from a process in the container that bound it while no daemon was running. If it
// returns nil, flows are read from the sets, some seconds late.
func (l *Log) reclaim(ns *firewall.Namespace) *firewall.Reader {
	isRetry := l.missed
	// At the first attempt, the log may still belong to a previous daemon that is exiting. That attempt does not count as
	// a search, so the next one follows without waiting for searchEvery.
	if isRetry {
		l.searched = time.Now()
	}
	process, pid, freeErr := ns.FreeLog()
	reader, err := l.Bind()
	t := alert.Tampering{
		Time:     l.scope.Now(),
		Process:  process,
		PID:      pid,
		Harmless: true,
		Severity: alert.High,
		What:     "another program bound the flow log while the daemon was not reading it; the daemon has reclaimed it",
		Why:      "a program that binds the flow log can hide connections",
		Advice:   fmt.Sprintf("stop that container, unless a program of yours reads NFLOG group %d there", firewall.LogGroup),
	}
	if err != nil {
		t.What = fmt.Sprintf("another program reads the flow log and has not released it: connections are reported up to %v late",
			monitor.PollEvery)
	}
	reclaimedFromProcess := err == nil && pid != 0
	stillTaken := err != nil && isRetry
	if (reclaimedFromProcess || stillTaken) && !l.taken {
		l.scope.AlertTampering(t)
		l.taken = true
	}
	if err != nil && l.taken {
		l.scope.Warn("log", fmt.Sprintf("%s: %s: %v", l.scope, t.What, errors.Join(err, freeErr)))
	}
	l.missed = true
	return reader
}

// Applied does nothing.
func (l *Log) Applied(*firewall.Namespace) {}

// Poll retries opening the log, and checks it for forged and lost records.
func (l *Log) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Second == 0 {
		return
	}
	if l.Reader() == nil {
		r, bindErr := l.Bind()
		if bindErr == nil || time.Since(l.searched) >= searchEvery { // without a reader, Follow searches for its holder
			if err := l.Follow(ns, r); err != nil {
				l.scope.Log().Error("flow log not read", "err", err)
			}
		}
	}
	if r := l.Reader(); r != nil {
		l.check(r)
	}
}

// check raises an alert for forged messages, and notes lost ones so that they are recovered from the sets.
func (l *Log) check(r *firewall.Reader) {
	now := r.Stats()
	if now.Forged > l.reported.Forged {
		text := fmt.Sprintf("flow records are forged: a rule that is not Bulkhead's logs to NFLOG group %d with its prefix; "+
			"they were ignored", firewall.LogGroup)
		l.scope.AlertTampering(alert.Tampering{Time: l.scope.Now(), Harmless: true, What: text})
	}
	lost := now.Lost+now.Doubtful > l.reported.Lost+l.reported.Doubtful
	overrun := now.Overruns > l.reported.Overruns // Lost increases only when a later message arrives
	l.missed = l.missed || lost || overrun
	l.reported = now
}

// Stop drains and closes the log.
func (l *Log) Stop(bool) {
	r := l.Reader()
	if r == nil {
		return
	}
	l.node.Readers.Remove(r)
	l.check(r)
	if err := r.Close(); err != nil {
		l.scope.Log().Warn("flow log not closed", "err", err)
	}
	l.reader.Store(nil)
	l.closed()
}

// Close does nothing.
func (l *Log) Close() error { return nil }
