package dataplane

import (
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/topology"
)

const (
	// startPhase is how long after its start a workload is polled for iptables-legacy: init containers run then.
	startPhase = 5 * time.Minute
	// legacyCheckEvery limits the checks that flow records cause. It is shorter than firewall.LogDelay.
	legacyCheckEvery = 2 * time.Millisecond
)

// layoutWatch schedules the reading of a workload's layout. Only the workload's goroutine may use pause; the other
// fields are safe for concurrent use.
type layoutWatch struct {
	changed chan struct{}    // size 1
	pause   <-chan time.Time // changes are deferred until it fires; nil if they are not

	forwarding atomic.Bool // the workload changed a forwarding sysctl
}

// due returns the channel that signals changes. During a pause it returns nil, which blocks in a select.
func (l *layoutWatch) due() <-chan struct{} {
	if l.pause != nil {
		return nil
	}
	return l.changed
}

// onLayoutChange reads the layout, and then pauses to limit the cost of a container that changes it in a loop.
func (w *workload) onLayoutChange(g *nsHandle) {
	began := time.Now()
	w.followLayout()
	g.layout.pause = time.After(tamper.Pause(began))
}

// followForwarding prepares for a workload that is about to route, so that its first connection is learned.
func (w *workload) followForwarding(e firewall.Event) {
	if !e.Detail.Forwarding {
		return
	}
	known := w.handle.layout.forwarding.Swap(true)
	if !known {
		w.schedule("forwarding")
	}
}

// followLayout finds out how the workload uses its interfaces, and updates the rules if that changed.
func (w *workload) followLayout() {
	r := w.Record()
	runtime := map[int][]netip.Addr{}
	w.mu.Lock()
	for _, i := range r.Interfaces {
		if index := w.places[i.Name].Index; index != 0 {
			runtime[index] = i.Addrs
		}
	}
	w.mu.Unlock()
	ns, err := hostnet.OpenNamespace(r.NetNS)
	if err != nil {
		return // the periodic check notices a deleted namespace
	}
	defer ns.Close()
	layout, err := topology.Read(ns, runtime)
	if err != nil {
		w.log.Warn("interface layout not read", "err", err)
		return
	}
	if layout.Missing {
		w.locate(&w.handle) // a guest that has taken the interface must keep its rules in the next reconcile
	}
	w.mu.Lock()
	previous := w.layout
	w.layout = layout
	w.mu.Unlock()
	if layoutAffectsRules(previous, layout) {
		w.schedule("interface layout")
	}
}

// layoutAffectsRules reports whether the use of interfaces has changed, or a global address was added.
func layoutAffectsRules(before, after topology.Layout) bool {
	sameInterfaces := slices.Equal(after.Bypassed, before.Bypassed) && slices.Equal(after.External, before.External)
	if !sameInterfaces || after.Internal != before.Internal {
		return true
	}
	return slices.ContainsFunc(after.Addrs, func(a netip.Addr) bool { return a.IsGlobalUnicast() && !slices.Contains(before.Addrs, a) })
}

func (w *workload) currentLayout() topology.Layout {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.layout
}

// refreshBoundary reads the layout changes that the next reconcile depends on.
func (w *workload) refreshBoundary(g *nsHandle) {
	if w.layoutIsStale(g) {
		w.inspect(g)
	}
	if w.legacy.found.Load() && w.legacy.ns.Load() != nil {
		w.followRewriting(g)
	}
}

// layoutIsStale reports whether rules that are based on the known layout could leave an interface unfiltered or
// cut a tunnel: the workload was running before the daemon saw it, or it has just joined a network.
func (w *workload) layoutIsStale(g *nsHandle) bool {
	r := w.Record()
	if g.ns == nil {
		return w.wasRunning()
	}
	active := w.Active().Spec
	return len(active.Boundary) > 0 && len(r.Interfaces) > len(active.Interfaces)+len(w.exemptInterfaces())
}

// followRewriting detects NAT in the namespace, usually a mesh's.
func (w *workload) followRewriting(g *nsHandle) {
	if g.ns == nil {
		return
	}
	redirected, err := g.ns.Redirects()
	if errors.Is(err, firewall.ErrGone) {
		return // the periodic check notices a deleted namespace
	}
	if err != nil {
		w.log.Warn("NAT rules not read", "err", err)
		return
	}
	if redirected != g.redirected || g.hookFull {
		g.redirected = redirected
		g.hookFull = false
		w.log.Info("NAT changed", "redirected", redirected)
		w.schedule("redirect")
	}
}

// legacyWatch detects the nat table of iptables-legacy, whose creation raises no event.
type legacyWatch struct {
	ns      atomic.Pointer[firewall.Namespace] // the namespace to check; nil if a nat table would not change the active rules
	checked atomic.Pointer[time.Time]
	found   atomic.Bool
}

// applied is called when new rules are active.
func (l *legacyWatch) applied(g *nsHandle) {
	if g.redirected || g.hookFull {
		l.ns.Store(nil)
	} else {
		l.ns.Store(g.ns)
	}
}

// checkLegacyNAT reports whether there is a nat table that the active rules do not account for, and if so
// schedules a reconcile. It may be called from any goroutine and does not block.
func (w *workload) checkLegacyNAT() bool {
	l := &w.legacy
	ns := l.ns.Load()
	if ns == nil {
		return false
	}
	if last := l.checked.Load(); last == nil || time.Since(*last) >= legacyCheckEvery {
		now := time.Now()
		l.checked.Store(&now)
		if found, _ := ns.LegacyNAT(); found { // the sweep reports errors
			l.found.Store(true)
			w.schedule("iptables-legacy")
		}
	}
	return l.found.Load()
}

// exemptInterfaces returns the current names, by index, of the workload's interfaces that the configuration exempts
// from policy. They are chosen by the name that the runtime gave them, and the first interface is never among them.
func (w *workload) exemptInterfaces() map[int]string {
	if len(w.dp.cfg.ExemptInterfaces) == 0 {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[int]string{}
	for n, i := range w.record.Interfaces {
		if p := w.places[i.Name]; n > 0 && p.Index != 0 && slices.Contains(w.dp.cfg.ExemptInterfaces, i.Name) {
			out[p.Index] = p.Name
		}
	}
	return out
}
