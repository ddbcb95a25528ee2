package observe

import (
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// maxBeacons limits the outside hosts whose calls are timed, some 400 bytes each.
	maxBeacons = 4096
	// beaconForgotten is the idle time after which a host may be evicted.
	beaconForgotten = 48 * time.Hour
)

// beacons has the times at which workloads call external hosts that are neither named by a policy nor learned.
type beacons struct {
	mu sync.Mutex
	of map[beaconKey]*alert.Calls
}

type beaconKey struct {
	workload string
	flow.Key
}

// note records a call. If watch is set, an unknown host is tracked from now on.
func (b *beacons) note(k beaconKey, t alert.BeaconTest, at time.Time, watch bool) (interval time.Duration, unusual bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.of[k]
	if calls == nil {
		if !watch || !b.makeRoomLocked(at) {
			return 0, false
		}
		calls = &alert.Calls{}
		b.of[k] = calls
	}
	return calls.Note(t, at)
}

func (b *beacons) makeRoomLocked(now time.Time) bool {
	if b.of == nil {
		b.of = map[beaconKey]*alert.Calls{}
	}
	if len(b.of) >= maxBeacons {
		maps.DeleteFunc(b.of, func(_ beaconKey, calls *alert.Calls) bool { return now.Sub(calls.Last()) > beaconForgotten })
	}
	return len(b.of) < maxBeacons
}

// timeCall raises an alert if a workload calls an external host at regular intervals. Denied calls are ignored.
func (ob *Observer) timeCall(id string, c *alert.Case, conn policy.Connection) {
	r := &c.Record
	if r.Direction != policy.Egress || c.Server.Kind != identity.World || r.Verdict == policy.Deny || r.Late || r.Repeat ||
		r.Event != flow.NewConnection && r.Event != flow.Usage {
		return
	}
	watch := r.Event == flow.NewConnection && !c.Known && c.ClientMode != policy.Learn && ob.allowsAnyHost(c, conn)
	k := beaconKey{id, c.Sighting.Key}
	if interval, unusual := ob.beacons.note(k, ob.cfg.Alerts.Beacon, r.Time, watch); unusual {
		calls := uint64(0)
		if e, known := ob.Graph.Edge(c.Sighting.Key); known {
			calls = e.Count()
		}
		a := alert.Beacon(c, int(calls), interval)
		a.Node = ob.cfg.Node
		ob.alerts.Send(a)
	}
}

// allowsAnyHost reports whether the client may call any external host.
func (ob *Observer) allowsAnyHost(c *alert.Case, conn policy.Connection) bool {
	conn.Server, conn.Names = identity.Peer{Kind: identity.World, Addr: resolve.SomeWorld}, nil
	return !c.Decision.Egress.Isolated || ob.desired.Snapshot().DecideSide(conn, policy.Egress).Verdict == policy.Allow
}
