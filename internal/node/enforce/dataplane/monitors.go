package dataplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/logguard"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/names"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/probes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sockets"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/usage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// UnannouncedWait is how long an interface created by the host may wait for its ADD.
const UnannouncedWait = tamper.UnannouncedWait

// UsageEvery is the interval at which the counters of a workload are read.
const UsageEvery = monitor.PollEvery

// UDPReplyWindow is how long the rules accept a reply to a UDP request.
const UDPReplyWindow = sockets.UDPReplyWindow

// Volume is the traffic of a workload in one interval.
type Volume = usage.Volume

// checkTries limits the readings of a ruleset that changes while it is read.
const checkTries = 5

// monitoring is the state that the monitors of all workloads share.
type monitoring struct {
	env        env.Env
	logs       logguard.Node
	tampering  tamper.Node
	probes     probes.Tracer
	namesDirty routine.Flusher
	lookups    *lookups.NameLog
}

// createMonitors connects the monitors of a new workload.
func (w *workload) createMonitors() {
	dp := w.dp
	w.scope = monitor.NewScope(&dp.monitoring.env, w, dp.host)
	w.flowLog = logguard.New(w.scope, &dp.monitoring.logs, w.onLog)
	w.Inspector = sockets.New(w, w.flowLog.Reader)
	w.names = names.New(w.scope, dp.monitoring.namesDirty.Mark)
	w.lookups = lookups.New(w.scope, dp.monitoring.lookups, &w.names.Aliases, lookupOwner{w})
	w.names.OnAlias = w.awaitAliases
	w.names.OnResponse = w.lookups.OnResponse
	w.names.Holder = dp.holder.client
	w.tamper = tamper.New(w.scope, &dp.monitoring.tampering, tamperOwner{w})
	w.usage = usage.New(w.scope, w.flowLog, usage.Sink{
		Flow: w.onCounted,
		Sent: func(v Volume) { dp.hooks.Sent(w, v) },
		Overflow: func(n uint64) {
			dp.metrics.overflow.Add(n)
			w.overflow.Add(n)
		},
	})
	w.probes = probes.New(w.scope, &dp.monitoring.probes)
	// The usage monitor follows the log, because it recovers the flows that the log has missed.
	w.monitors = []monitor.Monitor{w.probes, w.flowLog, w.usage, w.names, w.lookups, w.tamper}
}

// pollMonitors must be called on the goroutine of the workload.
func (w *workload) pollMonitors(due monitor.Due) {
	if ns := w.handle.ns; ns != nil {
		for _, m := range w.monitors {
			m.Poll(ns, due)
		}
	}
}

// ReadUsage reports the traffic of all workloads since their last periodic reading. The flow log has only the first
// connection to a peer and port, so only the counters show that a retry succeeded after a refusal.
func (dp *Manager) ReadUsage(ctx context.Context) error {
	for _, w := range dp.all() {
		err := w.withNamespace(ctx, func(*firewall.Namespace) error {
			w.usage.Read()
			return nil
		})
		if err != nil && !errors.Is(err, ErrWithdrawn) {
			return fmt.Errorf("the counters of %s were not read: %w", w, err)
		}
	}
	return nil
}

// ClientPorts returns the first ephemeral port of a peer, or the Linux default if it is not a local workload.
func (dp *Manager) ClientPorts(p identity.Peer) uint16 {
	if w := dp.ofPeer(p); w != nil {
		return w.ClientPorts()
	}
	return procinfo.ClientPorts
}

// ForgetSockets invalidates the socket caches after the clock is set back.
func (dp *Manager) ForgetSockets() {
	for _, w := range dp.all() {
		w.Inspector.Forget()
	}
}

// routineWatcher receives namespace events until ctx ends.
func (dp *Manager) routineWatcher(ctx context.Context) {
	if err := dp.monitoring.tampering.Run(ctx); err != nil {
		dp.log.Error("namespaces are not watched any more; the sweep goes on", "err", err)
		dp.health.Warn("watcher", "changes in containers are detected only by the periodic check: "+err.Error())
	}
}

// tamperOwner implements [tamper.Owner].
type tamperOwner struct{ *workload }

func (w tamperOwner) Notice(e firewall.Event) { w.followForwarding(e) }
func (w tamperOwner) LayoutChanged()          { routine.Wake(w.handle.layout.changed) }
func (w tamperOwner) Wake()                   { routine.Wake(w.wakes) }

func (w tamperOwner) Learning(me *identity.Workload) (learning, bySwitch bool) {
	peer := resolve.PodPeer(me)
	if w.dp.desired.Snapshot().ModeOf(peer) != policy.Learn {
		return false, false
	}
	learning = w.dp.desired.ModesWithoutSwitch().ModeOf(peer) == policy.Learn
	return learning, !learning
}

func (w tamperOwner) CheckRules(sweep bool) *firewall.Drift {
	read := w.handle.ns.Check
	if sweep {
		done := w.dp.largeUpdates.await(w.ctx, policy.Sides{}, w.Active().written()) // a sweep may read all elements
		defer done()
		read = w.handle.ns.Sweep
	}
	drift, err := retryRead(read)
	if err != nil && !errors.Is(err, firewall.ErrGone) { // the periodic check notices a deleted namespace
		w.log.Warn("rules drifted", "err", err)
		w.mu.Lock()
		w.state.Valid = false // the next reconcile writes the rules
		w.mu.Unlock()
		w.dp.hooks.Reconciled(w.id)
		w.schedule("drift")
	}
	return drift
}

// retryRead repeats a read of the rules until no change interrupts it.
func retryRead(read func() error) (drift *firewall.Drift, err error) {
	for range checkTries {
		err = read()
		if err == nil || errors.As(err, &drift) || errors.Is(err, firewall.ErrGone) {
			break
		}
	}
	return drift, err
}

func (w tamperOwner) Inspect(maxAge time.Duration) {
	if g := &w.handle; time.Since(g.inspected) >= maxAge {
		w.inspect(g)
	} else {
		w.followRewriting(g) // iptables-legacy raises no events
	}
}

func (w tamperOwner) Attachment() tamper.Attachment {
	w.mu.Lock()
	defer w.mu.Unlock()
	return tamper.Attachment{
		Interfaces: w.record.Interfaces,
		Announced:  announcedInterfaces(w.record),
		Places:     w.places,
		Found:      maps.Clone(w.found),
		Attached:   w.attached,
		Rewired:    w.rewired,
		Leaving:    w.leaving.Load() > 0,
		Querying:   w.rewirings.Load() > 0,
		Initial:    w.handle.initial,
		Links:      w.handle.links,
		Inspected:  !w.handle.inspected.IsZero(),
		Outdated:   w.handle.relocate,
	}
}

func (w tamperOwner) InheritsRules() bool {
	return w.adopted && !w.dp.left.released && !w.interrupted
}

func (w tamperOwner) EngineWasStarting(t time.Time) bool {
	return w.Record().Engine != "" && w.dp.hooks.DockerStarting(t)
}

func (w tamperOwner) QueryEngine() {
	pending := w.rewirings.Add(1)
	if pending != 1 {
		return // a query is running, and its goroutine will repeat it for this request
	}
	w.dp.Go(func() {
		requests := int32(1)
		for {
			w.dp.hooks.NetworksChanged(w.ctx, w.workload)
			if w.ctx.Err() != nil || w.rewirings.CompareAndSwap(requests, 0) {
				return
			}
			requests = w.rewirings.Load() // more arrived during the query
		}
	})
}
