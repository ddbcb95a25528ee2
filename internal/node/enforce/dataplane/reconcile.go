package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// PresenceEvery is the interval at which the path of a namespace is checked. The sockets of the daemon keep it
	// alive, so no event reports that the runtime deleted it.
	PresenceEvery = time.Second
	// sweepEvery is the interval at which rules are verified without an event, and failed operations are retried.
	sweepEvery = 30 * time.Second
)

// nsHandle has the resources of a namespace. Only the goroutine of the workload uses it.
type nsHandle struct {
	ns    *firewall.Namespace // nil until it is open
	inode uint64              // of the namespace

	inspected time.Time // when the interfaces were last read
	links     []int     // their indexes at that time
	initial   []string  // interfaces without an ADD that existed at the first inspection
	relocate  bool      // they must be read again, because the record could not be updated

	entriesLevel int  // how many times maxEntries was exceeded at the last report
	redirected   bool // NAT rules rewrite incoming packets
	hookFull     bool // the rules could not move to the boundary
	layout       layoutWatch
	freeze       freeze
	basis        basis
	inputs       *inputs // of the latest reconcile

	backends *backends.Client
}

// routine owns the workload's namespace until ctx ends. The context's cause determines whether the rules are removed.
func (w *workload) routine(ctx context.Context) {
	defer close(w.done)
	g := &w.handle
	g.backends = w.dp.backends.Client(w.id, w.wasRunning(), w.DNSNames().Of)
	defer w.release(ctx, g)
	w.usage.Begin()
	var retry <-chan time.Time
	w.schedule("start")
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.reconciles:
			retry = w.serve(ctx, g)
		case <-retry:
			retry = w.serve(ctx, g)
		case f := <-w.calls:
			f()
		case <-g.layout.due():
			w.onLayoutChange(g)
		case <-g.layout.pause:
			g.layout.pause = nil
		case <-w.wakes:
			w.pollMonitors(monitor.Woken)
		case due := <-w.rounds:
			if !w.present(g) {
				w.end(errHandedOver)
				w.dp.withdraw(w, "its namespace is gone")
				return
			}
			w.round(g, due)
		}
		w.inode.Store(g.inode)
		w.needsPolling.Store(g.ns == nil || w.flowLog.Reader() == nil || g.relocate || w.tamper.Waiting())
	}
}

// round runs the periodic checks.
func (w *workload) round(g *nsHandle, due monitor.Due) {
	w.followHostEnds()
	if g.relocate {
		w.locate(g)
	}
	if due&monitor.Sweep != 0 {
		w.verifySides(g, time.Now())
		w.schedule("sweep")
	}
	w.pollMonitors(due | monitor.Second)
}

// serve reconciles once for all waiting requests and returns a retry timer if that failed.
func (w *workload) serve(ctx context.Context, g *nsHandle) <-chan time.Time {
	w.mu.Lock()
	waiters, cause, since, applied := w.waiters, w.cause, w.behind, w.state.applied
	w.waiters, w.behind, w.applying, w.inputs = nil, time.Time{}, since, nil
	w.mu.Unlock()
	begin := time.Now()
	wanted := w.dp.desired.Snapshot() // a later change causes another reconcile
	err := w.reconcile(ctx, g, cause)
	w.mu.Lock()
	changed, updated := fmt.Sprint(w.state.err) != fmt.Sprint(err), w.state.applied != applied
	w.state.err, w.applying = err, time.Time{}
	if err != nil {
		w.behind = since
	} else {
		w.state.policies, w.state.isolated = wanted.SetOf(w.id), wanted.SetOf(w.id) != wanted.Policies.Set
		w.inputs = g.inputs
	}
	if updated {
		w.state.Update = [2]time.Time{begin, time.Now()}
	}
	w.mu.Unlock()
	w.dp.netlinkErrors.Count(telemetry.NetlinkRules, err)
	if updated {
		w.dp.updates.Observe(time.Since(since).Seconds())
	}
	if changed {
		w.scope.WarnIf("workload", err != nil, "the rules of %s do not match policy: %v", w, err)
	}
	for _, result := range waiters {
		result <- err // the channel is buffered
	}
	if updated {
		w.catchUp(g)
	}
	if err == nil && w.Active().Spec.IPv6Later {
		w.schedule("IPv6")
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errLimit) && !errors.Is(err, errDeferred) && !errors.Is(err, errUnreadable) { // these errors persist until something changes, so a retry is useless
		return time.After(routine.RetryEvery)
	}
	return nil
}

// reconcile applies the current policies, identities and mode to the namespace if they differ from the active rules.
func (w *workload) reconcile(ctx context.Context, g *nsHandle, cause string) error {
	w.refreshBoundary(g)
	coverage := w.dp.Coverage() // read the coverage before the state that it describes
	state := w.dp.desired.Snapshot()
	if state.Quarantines[w.id] != nil {
		coverage = Complete // a quarantine does not depend on peers
	}
	view := w.dp.index.View()
	spec, err := w.desiredSpec(g, state, view)
	if err != nil {
		return err
	}
	spec.IPv6Later = g.ns == nil && w.startsWithout6(spec)
	active, opened := w.Active(), g.ns == nil
	if spec.Mode != policy.Learn {
		defer w.dp.awaitTurn(ctx, active.written(), spec.Sides)()
	}
	if !w.egressDeferred(ctx, g, spec, coverage) {
		spec.Sides.Egress = g.backends.Prepare(state.SetOf(w.id), view, spec)
	}
	reduced, err := w.constrain(ctx, g, &spec, coverage)
	if err != nil {
		return err
	}
	g.backends.Serve(w.ingress(state, view, spec))
	if active.Valid && active.Spec.Equal(spec) {
		g.backends.Finish(ctx, g.ns)
		return reduced
	}
	rules, expected := g.ns.Compile(spec), spec
	if err := w.open(ctx, g, rules); err != nil {
		return err
	}
	if opened {
		w.tamper.AlertMissingRules(g.ns, spec, w.dp.lastHeartbeat)
		defer w.startHolderAndWatch(g).Wait() // finish before the rules are reported as active
		// Add the facts that were found when the namespace was opened.
		spec.NoQueue, spec.NoCut = firewall.NoAnswerQueue(), firewall.NoCut()
		spec.Redirected, spec.Sides = g.redirected, desired.WithDenyActions(w.dp.cfg.OnDeny, spec.Sides)
		if !spec.Equal(expected) {
			rules = firewall.Compile(spec)
		}
	}
	if err := w.names.Follow(ctx, g.ns, spec); err != nil {
		return err
	}
	begin := time.Now()
	reader := w.flowLog.Reader()
	reader.Emptied() // the sets may be flushed at any time until Apply returns
	defer reader.Emptied()
	changes, err := g.ns.Apply(rules) // this also closes the revoked connections
	if errors.Is(err, unix.E2BIG) {
		changes, err = w.applyAtSockets(g, &spec)
	}
	if err != nil {
		return err
	}
	g.backends.Finish(ctx, g.ns)
	w.mu.Lock()
	w.state.Spec, w.state.Valid, w.state.applied = spec, true, w.dp.now()
	w.mu.Unlock()
	w.legacy.applied(g)
	if changes > 0 {
		w.dp.transactions.Add(1)
	}
	w.log.Debug("rules applied", "reason", cause, "mode", spec.Mode.String(), "count", changes, "took", time.Since(begin))
	limitations := tamper.Warnings(g.ns)
	w.scope.WarnIf("interfaces", len(limitations) > 0, "%s: %s", w, strings.Join(limitations, "; "))
	return reduced
}

// startsWithout6 reports whether the workload cannot have sent an IPv6 packet yet: its container has not started, and
// it has no IPv6 address. The kernel's link-local address is still in duplicate address detection (RFC 4862, section
// 5.4).
func (w *workload) startsWithout6(spec firewall.Spec) bool {
	return !w.wasRunning() && len(spec.Sides.Egress.Names) == 0 &&
		!slices.ContainsFunc(spec.Interfaces, func(i firewall.Interface) bool {
			return i.Machine || slices.ContainsFunc(i.Addrs, netip.Addr.Is6)
		})
}

// catchUp does the work that an ADD need not wait for.
func (w *workload) catchUp(g *nsHandle) {
	for _, m := range w.monitors {
		m.Applied(g.ns)
	}
	if g.inspected.IsZero() {
		w.inspect(g)
	}
}

// desiredSpec returns the specification of the desired rules.
func (w *workload) desiredSpec(g *nsHandle, state *desired.Snapshot, view *identity.View) (firewall.Spec, error) {
	me := view.Workload(w.id)
	if me == nil {
		return firewall.Spec{}, ErrWithdrawn
	}
	ifcs, err := w.interfaces()
	if err != nil {
		return firewall.Spec{}, err
	}
	for i := range ifcs {
		for _, other := range slices.Concat(ifcs[:i], ifcs[i+1:]) {
			for _, a := range other.Addrs {
				if owner := view.OwnerFor(me, a); owner != nil && owner.ID == me.ID { // otherwise another workload has the address on that network too
					ifcs[i].Others = append(ifcs[i].Others, a)
				}
			}
		}
	}
	// DNS responses are always read, to name outside hosts and to detect DNS tunnels.
	spec := firewall.Spec{Mode: state.ModeOf(resolve.PodPeer(me)), Sides: desired.WithDenyActions(w.dp.cfg.OnDeny, w.sides(g, state.SetOf(w.id), view, me)), Interfaces: ifcs,
		Redirected: g.redirected, Resolvers: w.Resolvers(), AnswersClosed: w.dp.cfg.DropUnreadAnswers, AnswersWatchdog: true, Hear: true, NoQueue: firewall.NoAnswerQueue(), NoCut: firewall.NoCut()}
	spec.HostResolvers = w.Record().HostResolvers
	w.setBoundary(&spec, g, state, view, me)
	return spec, nil
}

// open opens the namespace, starting with the flow log so that the first message of the rules has a reader. want is the
// ruleset that will be applied, or nil if it is unknown.
func (w *workload) open(ctx context.Context, g *nsHandle, want *firewall.Ruleset) error {
	if g.ns != nil {
		return nil
	}
	r := w.Record()
	reader, err := w.flowLog.Bind()
	if err != nil && !errors.Is(err, unix.EPERM) { // another reader of the log must not delay the rules
		return err
	}
	ifcs, err := w.interfaces()
	if err != nil {
		return errors.Join(err, reader.Close())
	}
	ns, err := firewall.Open(firewall.Config{NetNS: r.NetNS, Interfaces: ifcs, Socket: w.dp.holder.inherited(w.cookie),
		Want: want, Left: w.dp.left.take(w.cookie), Untouched: w.dp.left.untouched, Guards: w.dp.hostGuards})
	if errors.Is(err, firewall.ErrOwned) {
		w.dp.holder.refetch(w.cookie) // for the retry
	}
	if err != nil {
		return errors.Join(err, reader.Close())
	}
	w.dp.holder.closeInherited(w.cookie)
	ns.OnEnded(func(r flow.Record) { w.dp.hooks.Ended(w.id, r) })
	g.ns, g.inode = ns, 0
	if err := w.flowLog.Follow(ns, reader); err != nil {
		g.ns = nil
		return errors.Join(err, ns.Close())
	}
	var st unix.Stat_t
	if unix.Stat(r.NetNS, &st) == nil {
		g.inode = st.Ino
	}
	w.followRewriting(g)
	return nil
}

// startHolderAndWatch returns the socket to the holder and starts the watch, concurrently with the first rules. Both must
// finish before the container starts.
func (w *workload) startHolderAndWatch(g *nsHandle) *sync.WaitGroup {
	var tasks sync.WaitGroup
	tasks.Go(w.dp.giveToHolder(w.cookie, g.ns))
	tasks.Go(func() {
		// The rules are enforced even without a watch, and the sweep still detects changes.
		if err := w.tamper.Watch(g.ns); err != nil {
			w.log.Error("namespace not watched", "err", err)
		}
	})
	return &tasks
}

// release closes the namespace, or removes its rules.
func (w *workload) release(ctx context.Context, g *nsHandle) {
	if !errors.Is(context.Cause(ctx), errStopping) {
		defer g.backends.Remove()
	}
	if g.ns == nil {
		if errors.Is(context.Cause(ctx), errRemoved) {
			// The namespace was never opened, or the adoption failed, but it may have the rules of a previous daemon.
			if w.open(context.WithoutCancel(ctx), g, nil) == nil {
				_ = w.tamper.Watch(g.ns) // so that the canary table is removed too
			}
		}
		if g.ns == nil {
			return
		}
	}
	remove := errors.Is(context.Cause(ctx), errRemoved)
	for _, m := range w.monitors {
		m.Stop(remove)
	}
	var err error
	if remove {
		err = g.ns.Remove()
		w.dp.dropFromHolder(w.cookie)
	} else {
		w.dp.recordDigest(w, g.ns)
		err = g.ns.Close()
	}
	for _, m := range w.monitors {
		err = errors.Join(err, m.Close())
	}
	if err != nil {
		w.log.Warn("namespace not released", "err", err)
	}
}
