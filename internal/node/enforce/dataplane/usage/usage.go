// Package usage reads what the kernel has counted for a workload: the traffic with each peer, the volume on its
// interfaces, and how full its sets are.
package usage

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sink receives the readings of a [Meter].
type Sink struct {
	Flow     func(flow.Record)
	Sent     func(Volume)
	Overflow func(packets uint64) // packets that found a set of peers full
}

// Meter reads the counters of one workload. It implements [monitor.Monitor]. Only Fill and Expiring are safe for concurrent use.
type Meter struct {
	scope monitor.Scope
	sink  Sink
	log   FlowLog

	counters *firewall.Meter // nil until rules are active
	overflow uint64
	began    bool      // overflow has been read
	readAt   time.Time // the start of the last successful reading; zero before the first

	expiry atomic.Int64 // when the next element loses its count, in Unix nanoseconds; 0 if there is none

	transfers *procinfo.Transfers // nil if they cannot be measured
	sent      sent

	full         bool   // full sets have been reported
	byPortRounds int    // consecutive polls in which responses were recognized by port
	emptyAt      uint64 // the result of passed when the reply sets were last found nearly empty

	seenFill, replyFill atomic.Pointer[[]firewall.SetFill] // at the last reading
}

// FlowLog is the flow log of the workload. The counters replace the records that it has missed.
type FlowLog interface {
	Missed() bool // reports whether records may have been missed since the last call of Recovered
	Recovered()
}

// New returns a Meter that starts to count when [Meter.Begin] is called.
func New(scope monitor.Scope, log FlowLog, sink Sink) *Meter {
	return &Meter{scope: scope, log: log, sink: sink}
}

// Applied opens the counters once the rules exist.
func (m *Meter) Applied(ns *firewall.Namespace) {
	if m.counters != nil {
		return
	}
	r := m.scope.Record()
	counters, err := firewall.NewMeter(firewall.MeterConfig{
		Namespace: r.NetNS,
		Workload:  r.ID,
		Addrs:     store.AddrsOf(r.Interfaces),
		Of:        ns,
	})
	if err != nil {
		m.scope.Log().Warn("counters not read", "err", err)
		return
	}
	m.counters = counters
	flowlog.ReadFlushed(counters) // discards the counts that an earlier daemon has reported
	m.openTransfers()
	m.Read() // reports the peers that appeared while no daemon was running
}

// Poll takes the periodic readings.
func (m *Meter) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Counters != 0 {
		m.Read()
		m.readVolume()
		m.checkReplySets(ns)
	}
}

// Stop reports the traffic since the last poll, because a job may end before the next.
func (m *Meter) Stop(bool) {
	m.Read()
	if m.transfers != nil {
		v := m.readTransfers(false)
		v.To = m.scope.Now()
		m.sink.Sent(v)
		_ = m.transfers.Close()
	}
}

// Close closes the counters.
func (m *Meter) Close() error {
	if m.counters == nil {
		return nil
	}
	m.expiry.Store(0)
	return m.counters.Close()
}

// Read reports the traffic since the last reading: volumes, repeated denials, full sets, and flows that the log missed.
func (m *Meter) Read() {
	if m.counters == nil {
		return
	}
	m.counters.Unheard = m.log.Missed()
	m.counters.Passed = m.passed()
	now := time.Now()
	u, err := m.counters.Read()
	if err != nil {
		m.scope.NetlinkErrors.Count(telemetry.NetlinkCounters, err)
		m.scope.Log().Warn("counters not read", "err", err)
		return
	}
	m.log.Recovered()
	m.report(u)
	m.noteExpiry(now)
	m.readAt = now
	overflow := u.Counters[firewall.CounterOverflow]
	if m.began && overflow > m.overflow {
		m.sink.Overflow(overflow - m.overflow)
	}
	m.overflow = overflow
	m.began = true
	sets := u.Sets // a pointer into u would keep its records
	m.seenFill.Store(&sets)
	m.reportFullSets(sets)
}

// lastChance is how long before its end an element is read. It exceeds the interval at which Expiring is called.
const lastChance = 1100 * time.Millisecond

// Expiring reports whether [Meter.ReadExpiring] is due. Call it every second.
func (m *Meter) Expiring() bool {
	next := m.expiry.Load()
	return next != 0 && next <= time.Now().Add(lastChance).UnixNano()
}

// ReadExpiring reports the traffic of the elements that would take their counts along before the next reading.
func (m *Meter) ReadExpiring() {
	until := time.Now().Add(lastChance)
	u, err := flowlog.ReadExpiring(m.counters, until)
	m.scope.NetlinkErrors.Count(telemetry.NetlinkCounters, err)
	m.report(u)
	m.noteExpiry(until)
}

// ReadFlushed reports the denials that a change of rules has removed with their counts. Call it while the scope still has
// the rules that counted them.
func (m *Meter) ReadFlushed() {
	if m.counters != nil {
		m.report(flowlog.ReadFlushed(m.counters))
	}
}

func (m *Meter) noteExpiry(after time.Time) {
	var at int64
	if next := flowlog.NextExpiry(m.counters, after); !next.IsZero() {
		at = next.UnixNano()
	}
	m.expiry.Store(at)
}

// report passes the records of a reading to the sink.
func (m *Meter) report(u firewall.Usage) {
	mode := m.scope.Spec().Mode
	for _, r := range slices.Concat(u.Met, u.Seen, u.Denied) {
		if !r.Late {
			r.CountedSince = m.readAt
		}
		switch {
		case r.Verdict == policy.Allow: // reported as it is
		case mode == policy.Enforce:
			r.Event = flow.Denied
		default: // the other modes use the same set, but let the traffic pass
			r.Event = flow.NewConnection
			r.Verdict = policy.Alert
		}
		m.sink.Flow(r)
	}
}

// passed returns the bytes that have crossed the host interfaces of the workload, or zero without a recent reading.
func (m *Meter) passed() (bytes uint64) {
	links := m.scope.Host.Links()
	if links == nil || time.Since(links.At) > 2*hostnet.PollInterval {
		return 0
	}
	for _, i := range m.scope.Record().Interfaces {
		l, known := links.Of[i.HostIndex]
		if !known {
			return 0
		}
		bytes += l.Received + l.Sent
	}
	return bytes
}
