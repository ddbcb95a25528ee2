package alert

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sink is a destination of alerts. Send is called from one goroutine.
type Sink interface {
	Send(Alert) error
}

// Dispatcher delivers alerts to all sinks asynchronously, so Report and Send never block. It needs a goroutine that
// calls Run.
type Dispatcher struct {
	// Revise edits the alerts that are due before the sinks receive them. It may be nil. Set it before Run.
	Revise func([]Alert) []Alert

	judge   *Judge
	folder  *Folder
	sinks   []Sink
	onError func(error)
	queue   chan item

	sent    atomic.Uint64
	dropped atomic.Uint64
	unsent  atomic.Uint64

	lastError string
	errorAt   time.Time
}

// item is a queued case to classify, or a queued alert.
type item struct {
	c *Case
	a *Alert
}

// queueLen limits the queued cases, which take about 500 bytes each.
const queueLen = 8192

const (
	// dueEvery is the interval at which delayed alerts are checked.
	dueEvery = 200 * time.Millisecond
	// idleEvery replaces dueEvery while no alert is delayed. Polling continues because an update from another node may
	// make an alert due.
	idleEvery = time.Second
)

// Stats counts delivered and lost alerts.
type Stats struct {
	Sent    uint64 `json:"sent"`    // alerts passed to the sinks, after deduplication
	Dropped uint64 `json:"dropped"` // cases dropped because the queue was full
	Unsent  uint64 `json:"unsent"`  // alerts that a sink failed to accept
}

// NewDispatcher returns a Dispatcher for a judge, a folder and sinks. onError is called on Run's goroutine when a sink
// fails, and at most once a minute while the same error persists.
func NewDispatcher(j *Judge, f *Folder, onError func(error), sinks ...Sink) *Dispatcher {
	if j != nil && f != nil {
		j.isAcknowledged = f.isAcknowledgedScan
	}
	return &Dispatcher{judge: j, folder: f, sinks: sinks, onError: onError, queue: make(chan item, queueLen)}
}

// Report queues a case for classification.
func (d *Dispatcher) Report(c Case) { d.enqueue(item{c: &c}) }

// Send queues a finished alert, such as that of a [Tampering].
func (d *Dispatcher) Send(a Alert) { d.enqueue(item{a: &a}) }

func (d *Dispatcher) enqueue(it item) {
	select {
	case d.queue <- it:
	default:
		d.dropped.Add(1)
	}
}

// Hear records the state of an alert on another node. A nil s withdraws it.
func (d *Dispatcher) Hear(node, key string, s *Shared) {
	d.folder.Hear(node, key, s)
	if s == nil {
		return
	}
	evidence := s.Evidence
	if s.Alert.Details != nil && s.Alert.acknowledged() { // the acknowledgement has used it up
		evidence = make(map[string]float64, len(s.Evidence))
		for source := range s.Evidence {
			evidence[source] = 0
		}
	}
	for _, a := range d.judge.Hear(node, evidence) {
		d.Send(*a)
	}
}

// Stats returns the counters.
func (d *Dispatcher) Stats() Stats {
	return Stats{Sent: d.sent.Load(), Dropped: d.dropped.Load(), Unsent: d.unsent.Load()}
}

// Run dispatches alerts until ctx ends, and then sends those that are still delayed.
func (d *Dispatcher) Run(ctx context.Context) {
	every := dueEvery
	tick := aligned.Tick(every)
	for {
		select {
		case it := <-d.queue:
			d.process(it)
			if every == idleEvery && d.folder.hasScheduled() {
				every = dueEvery
				tick = aligned.Tick(every)
			}
		case <-tick:
			d.Work()
			every = idleEvery
			if d.folder.hasScheduled() {
				every = dueEvery
			}
			tick = aligned.Tick(every)
		case <-ctx.Done():
			d.processQueue()
			d.emit(d.folder.Flush())
			return
		}
	}
}

// Work processes the queue and sends the alerts that are due. Callers with their own clock use it
// instead of Run.
func (d *Dispatcher) Work() {
	d.processQueue()
	d.emit(d.folder.Due())
}

func (d *Dispatcher) process(it item) {
	const noEnd policy.Direction = 0 // no end of a connection reported the alert
	if it.c == nil {
		d.emit(d.folder.Add(*it.a, noEnd))
		return
	}
	a := d.judge.Judge(*it.c)
	if a == nil {
		return
	}
	from := noEnd
	if a.isConnection() {
		from = it.c.Record.Direction
	}
	due := d.folder.Add(*a, from)
	if chain := d.judge.Chain(*it.c, a); chain != nil {
		due = append(due, d.folder.Add(*chain, noEnd)...)
	}
	d.emit(due)
}

func (d *Dispatcher) processQueue() {
	for {
		select {
		case it := <-d.queue:
			d.process(it)
		default:
			return
		}
	}
}

func (d *Dispatcher) emit(list []Alert) {
	if d.Revise != nil && len(list) > 0 {
		list = d.Revise(list)
	}
	for _, a := range list {
		d.sent.Add(1)
		for _, s := range d.sinks {
			if err := s.Send(a); err != nil {
				d.unsent.Add(1)
				d.reportError(err)
			}
		}
	}
}

func (d *Dispatcher) reportError(err error) {
	now := time.Now()
	repeated := err.Error() == d.lastError && now.Sub(d.errorAt) < time.Minute
	if d.onError == nil || repeated {
		return
	}
	d.lastError = err.Error()
	d.errorAt = now
	d.onError(err)
}
