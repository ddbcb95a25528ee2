package detectors

import (
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// maxBeacons limits the outside hosts whose calls are timed, some 400 bytes each.
	maxBeacons = 4096
	// beaconForgotten is the idle time after which a host may be evicted.
	beaconForgotten = 48 * time.Hour
)

// Beacons detects workloads that call an external host at regular intervals, if that host is neither named by a policy
// nor learned.
type Beacons struct {
	Config *config.Config
	Graph  *flow.Graph

	mu    sync.Mutex
	calls map[beaconKey]*alert.Calls
}

type beaconKey struct {
	workload string
	flow.Key
}

// Detect implements [observe.Detector]. Denied calls are ignored.
func (b *Beacons) Detect(e *observe.Event) (findings observe.Findings) {
	r := &e.Record
	timed := (e.Kind == flow.NewConnection || e.Kind == flow.Usage) && !r.Late && !r.Repeat
	passedOutside := callsOutside(e) && r.Verdict != policy.Deny
	if !timed || !passedOutside || e.Workload == nil {
		return findings
	}
	watch := e.Unfamiliar && e.ClientMode != policy.Learn && allowsAnyHost(e)
	interval, regular := b.note(beaconKey{e.Workload.ID, e.Sighting.Key}, r.Time, watch)
	if regular {
		edge, _ := b.Graph.Edge(e.Sighting.Key)
		c := e.Case()
		a := alert.Beacon(&c, int(edge.Count()), interval)
		a.Node = b.Config.Node
		findings.Alerts = append(findings.Alerts, a)
	}
	return findings
}

// note records a call. If watch is set, an unknown host is tracked from now on.
func (b *Beacons) note(k beaconKey, at time.Time, watch bool) (interval time.Duration, regular bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.calls[k]
	if calls == nil {
		if !watch || !b.makeRoomLocked(at) {
			return 0, false
		}
		calls = &alert.Calls{}
		b.calls[k] = calls
	}
	return calls.Note(b.Config.Alerts.Beacon, at)
}

// makeRoomLocked evicts idle hosts if the table is full, and reports whether it has room for another.
func (b *Beacons) makeRoomLocked(now time.Time) bool {
	if b.calls == nil {
		b.calls = map[beaconKey]*alert.Calls{}
	}
	if len(b.calls) >= maxBeacons {
		maps.DeleteFunc(b.calls, func(_ beaconKey, calls *alert.Calls) bool { return now.Sub(calls.Last()) > beaconForgotten })
	}
	return len(b.calls) < maxBeacons
}

// Forget removes the timings of a workload that has ended.
func (b *Beacons) Forget(workload string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.calls, func(k beaconKey, _ *alert.Calls) bool { return k.workload == workload })
}
