package dataplane

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// prepare adds a workload to the table without starting its goroutine.
func (dp *Manager) prepare(record store.Workload) *workload {
	w := &workload{
		dp:         dp,
		id:         record.ID,
		cookie:     record.Cookie,
		record:     record,
		log:        dp.log.With("workload", record.Namespace+"/"+record.Name),
		reconciles: make(chan struct{}, 1),
		wakes:      make(chan struct{}, 1),
		calls:      make(chan func()),
		done:       make(chan struct{}),
		rounds:     make(chan monitor.Due, 1),
	}
	w.handle.layout.changed = make(chan struct{}, 1)
	w.createMonitors()
	w.ctx, w.end = context.WithCancelCause(dp.life)
	dp.insert(w)
	return w
}

// runWorkload starts the goroutine of a workload.
func (dp *Manager) runWorkload(w *workload) {
	dp.monitoring.tampering.Setup.PodAdded(w.id, dp.ServiceOf(w), w.wasRunning())
	dp.Go(func() { w.routine(w.ctx) })
}

// Announce publishes the current record of a workload to the index and the hooks.
func (dp *Manager) Announce(w Workload) { dp.announce(w.internal()) }

func (dp *Manager) announce(w *workload) {
	r := w.Record()
	dp.setHostEnds(w, r.Interfaces)
	inInventory, inAPI := dp.hooks.Listed(resolve.PodKey(r.Namespace, r.Name))
	dp.index.Upsert(w.identity(inInventory, inAPI))
	w.listed.Store(inInventory || inAPI)
	if w.listed.Load() && w.probesUnknown.Load() {
		w.schedule("probes")
	}
	dp.hooks.Changed(w.id)
}

// dropWorkload stops and removes a workload. With keepRules its rules stay for the next owner of the namespace. The
// caller holds attaching.
func (dp *Manager) dropWorkload(w *workload, cause string, keepRules bool) {
	endCause := errRemoved
	if keepRules {
		endCause = errRulesKept
	}
	w.end(endCause)
	<-w.done
	dp.forget(w, cause)
}

// forget removes all state of a workload whose goroutine has ended.
func (dp *Manager) forget(w *workload, cause string) {
	dp.delete(w)
	dp.index.Withdraw(w.id, identity.SourceCNI)
	dp.hooks.Changed(w.id)
	dp.records.forget(w.id, w.cookie)
	w.scope.ClearWarnings()
	dp.log.Info("workload ended", "workload", w.String(), "reason", cause)
	dp.ReconcilePeers("workload ended")
}

// withdraw removes a workload whose namespace is gone. Its own goroutine calls it, so the removal runs on another.
func (dp *Manager) withdraw(w *workload, cause string) {
	dp.Go(func() {
		<-w.done
		dp.attaching.Lock()
		defer dp.attaching.Unlock()
		if dp.lookup(w.id) != w {
			return // a DEL, or an ADD with the same ID, came first
		}
		dp.forget(w, cause)
		routine.Wake(dp.sweeps)
	})
}

// startWorkload creates a workload and starts its goroutine. The caller holds attaching.
func (dp *Manager) startWorkload(record store.Workload) *workload {
	w := dp.prepare(record)
	w.mu.Lock()
	w.attached = time.Now()
	w.mu.Unlock()
	dp.host.NoticeGateways(record.Gateways)
	dp.announce(w)
	dp.runWorkload(w)
	return w
}

// routineSweep removes leftovers until ctx ends.
func (dp *Manager) routineSweep(ctx context.Context) error {
	defer dp.writeHeartbeat()
	tick := aligned.Tick(sweepEvery)
	for {
		dp.writeHeartbeat()
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
			tick = aligned.Tick(sweepEvery)
		case <-dp.sweeps:
			routine.Sleep(ctx, time.Second) // the kernel deletes a namespace asynchronously
		}
		if dp.index.ExpireStaleBackends() {
			dp.ReconcilePeers("former backends expired")
		}
		dp.sweepGuards()
		dp.sweepHolder(ctx)
	}
}

// sweepGuards removes the guards in the node's namespace whose veth is gone. A guard whose veth exists stays even if
// its workload is unknown, because the rules in that namespace may still rely on it.
func (dp *Manager) sweepGuards() {
	links, err := firewall.NodeLinks()
	if err != nil {
		dp.log.Warn("leftover guards not removed", "err", err)
		return
	}
	keep := map[string]bool{}
	for _, l := range links {
		keep[l.Name] = true
	}
	for _, w := range dp.all() {
		for _, ifc := range w.Record().Interfaces {
			if ifc.Host != "" {
				keep[ifc.Host] = true
			}
		}
	}
	removed, err := dp.hostGuards.Sweep(keep)
	if err != nil {
		dp.log.Warn("leftover guards not removed", "err", err)
	}
	if len(removed) > 0 {
		dp.log.Info("leftover guards removed", "count", len(removed))
	}
}

// nodeAddrs are the addresses of the node as the index has them.
type nodeAddrs struct {
	mu   sync.Mutex // orders their updates in the index
	list []netip.Addr
}

// UpdateNodeAddrs publishes the addresses of the node to the index.
func (dp *Manager) UpdateNodeAddrs() {
	dp.nodeAddrs.mu.Lock()
	defer dp.nodeAddrs.mu.Unlock()
	addrs := dp.host.Addrs()
	if dp.backends != nil { // first, because the workloads admit every call from the addresses in the index
		dp.backends.SetAddrs(addrs)
	}
	for _, s := range dp.cfg.NodeSources {
		addrs = append(addrs, s.Addrs()...)
	}
	addrs = ordered.Addrs(addrs)
	proxyChanged := dp.index.SetProxyAddrs(dp.host.ProxyAddrs())
	changed := proxyChanged || !slices.Equal(addrs, dp.nodeAddrs.list)
	dp.nodeAddrs.list = addrs
	if changed {
		dp.index.SetNode(addrs)
		dp.ReconcilePeers("node addresses")
	}
}
