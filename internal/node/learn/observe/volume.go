package observe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxVolumes limits the services whose volumes are remembered, some 200 bytes each.
const maxVolumes = 10_000

// volumes has the usual traffic volume of each service.
type volumes struct {
	mu        sync.Mutex
	byService map[string]*alert.Volumes // by service
	dirty     bool
	retained  *ledger.Table[week]
}

// recentPeers lists the recent peers of a workload, or only the open connection that sent at least half of the bytes.
func (ob *Observer) recentPeers(w dataplane.Workload, workload *identity.Workload, bytes uint64, since time.Time) (out []alert.Edge) {
	if s, found, err := firewall.SentMost(w.Record().NetNS); err == nil && found && s.Bytes >= bytes/2 {
		peer := ob.index.Name(s.Remote.Addr(), time.Time{})
		// The kernel does not record which end opened the connection, but the server usually has the lower port.
		port := min(s.Remote.Port(), s.Local.Port())
		return []alert.Edge{{Server: peer.String(), Protocol: identity.TCP, Port: port}}
	}
	self := flow.End{Kind: identity.Pod, Service: workload.Service}
	edges := slices.DeleteFunc(ob.Graph.Edges(), func(e flow.Edge) bool {
		unrelated := e.Client != self && e.Server != self
		return unrelated || e.Last.Before(since.Add(-dataplane.UsageEvery))
	})
	slices.SortFunc(edges, func(a, b flow.Edge) int { return cmp.Compare(b.Last.UnixNano(), a.Last.UnixNano()) })
	for _, e := range edges {
		other := e.Server
		if other == self {
			other = e.Client
		}
		out = append(out, alert.Edge{Server: other.String(), Protocol: e.Protocol, Port: e.Port})
	}
	return out
}

// note adds n bytes to the past volumes of a service. It returns the usual volume, and whether n is unusual.
func (v *volumes) note(s identity.Service, t alert.VolumeTest, n uint64, now time.Time) (usual uint64, unusual bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	past := v.byService[s.String()]
	if past == nil {
		if len(v.byService) >= maxVolumes {
			return 0, false
		}
		if v.byService == nil {
			v.byService = map[string]*alert.Volumes{}
		}
		past = &alert.Volumes{}
		v.byService[s.String()] = past
		v.dirty = true
	}
	before := past.Most(now)
	v.exchangeLocked(s.String(), past)
	usual, unusual = past.Note(t, n, now)
	v.exchangeLocked(s.String(), past)
	if past.Most(now) > before+before/10 { // smaller increases are not worth a write
		v.dirty = true
	}
	return usual, unusual
}

// storeVolumes writes the volumes if they changed significantly.
func (ob *Observer) storeVolumes() {
	ob.volumes.mu.Lock()
	dirty := ob.volumes.dirty
	raw, err := json.Marshal(ob.volumes.byService)
	ob.volumes.dirty = false
	ob.volumes.mu.Unlock()
	if !dirty {
		return
	}
	if err == nil {
		err = store.PutValue(ob.store, store.Volumes, json.RawMessage(raw))
	}
	if err != nil {
		ob.log.Warn("traffic volumes not stored", "err", err)
	}
}

func (ob *Observer) restoreVolumes() {
	err := store.ReadValue(ob.store, store.Volumes, &ob.volumes.byService)
	if err != nil {
		ob.log.Error("traffic volumes not restored", "err", fmt.Errorf("read volumes: %w", err))
	}
}

// Sent records how much a workload sent in an interval and raises an alert if that is unusual for its service.
func (ob *Observer) Sent(w dataplane.Workload, v dataplane.Volume) {
	workload := ob.index.View().Workload(w.ID())
	if workload == nil {
		return
	}
	ob.learnAnswered(workload.ID, v.Answered)
	expected := ob.addTransfers(workload, v)
	if v.From.IsZero() {
		return
	}
	usual, unusual := ob.volumes.note(workload.Service, ob.cfg.Alerts.Volume, v.Sent, v.To)
	if !unusual || expected >= v.Sent/2 || ob.desired.Snapshot().Modes.Of(workload.Service) == policy.Learn {
		return
	}
	s := alert.Sent{
		Time:     ob.now(),
		Span:     v.To.Sub(v.From),
		Workload: workload,
		Bytes:    v.Sent,
		Usual:    usual,
		Peers:    ob.recentPeers(w, workload, v.Sent, v.From),
	}
	ob.alerts.Send(s.Alert(ob.cfg.Node))
}
