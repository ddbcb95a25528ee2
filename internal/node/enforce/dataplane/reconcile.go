package dataplane

import (
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reconcile applies the current policies, identities and mode to the namespace if they differ from the active rules.
// It also returns an error if it could apply only a part of the policy; see [persists].
func (w *workload) reconcile(ctx context.Context, g *nsHandle, cause string) error {
	peerReplaced := w.deniedPeers.anyTaken(w.dp.index, time.Now()) // first, so that the rules below know the new owner

	// Compute the desired rules.
	w.refreshBoundary(g)
	f, err := w.gatherFacts(g)
	if err != nil {
		return err
	}
	spec := f.spec()

	// A large update waits for its turn, because only a few may run at once.
	if spec.Mode != policy.Learn {
		endTurn := w.dp.largeUpdates.await(ctx, w.Active().written(), spec.Sides)
		defer endTurn()
	}

	// Prepare the node, and reduce the rules to the part that cannot cut allowed traffic.
	limits, err := w.gatherConstraints(ctx, g, f)
	if err != nil {
		return err
	}
	if err := w.prepareNode(g, f, limits, &spec); err != nil {
		return err
	}
	spec, partialErr := limits.constrain(spec) // partialErr is nil if the whole policy remains

	// Write the rules: first those for masqueraded clients on the node, then the workload's own.
	g.backends.Serve(f.ingress(spec))
	w.serveNode(g, f, limits)
	if err := w.apply(ctx, g, spec, f.quarantined, cause); err != nil {
		return err
	}
	w.noteRefusals(f)
	if err := w.dropClients(ctx, g); err != nil {
		return err
	}
	if peerReplaced {
		w.logDenialsAgain(g)
	}

	// Remove the denials on the node that only the earlier rules relied on, unless some of those rules were kept.
	if !limits.keepsActive() {
		if err := w.settleDenials(ctx, g, f); err != nil {
			return err
		}
	}
	return partialErr
}

// prepareNode adds the rules on the node that spec relies on, and allows the draining Service ports in spec.
func (w *workload) prepareNode(g *nsHandle, f *facts, limits constraints, spec *firewall.Spec) error {
	tooManyGroupCopies := limits.exhausts != nil
	if tooManyGroupCopies { // the workload keeps its active rules, so the node needs no new ones
		return nil
	}
	if limits.coverage != Partial { // otherwise a CIDR may contain pods that are not known yet
		if err := w.addDenials(g, f, *spec); err != nil {
			return err
		}
	}
	if !limits.defersEgress(*spec) {
		egress := g.backends.Prepare(f.groups.Set, f.view, *spec, f.refusals.Backends())
		spec.Sides.Egress = f.refusing(policy.Egress, egress) // with draining ports, it was compiled again
	}
	return nil
}

// serve reconciles once for all waiting requests and returns a retry timer if that failed.
func (w *workload) serve(ctx context.Context, g *nsHandle) <-chan time.Time {
	r := w.takeRequests()
	w.readFormerOwners()
	w.readOutgoingUsage(r)
	err := w.reconcile(ctx, g, r.cause)
	w.notify(g, r, err)
	if err != nil && ctx.Err() == nil && !persists(err) {
		return time.After(routine.RetryEvery)
	}
	return nil
}

// persists reports whether an error lasts until the desired state changes, so that a retry is useless.
func persists(err error) bool {
	return errors.Is(err, errLimit) || errors.Is(err, errDeferred) || errors.Is(err, errUnreadable)
}

// requests are the calls of schedule that one reconcile serves.
type requests struct {
	cause   string
	waiters []chan error
	since   time.Time         // the oldest of them
	began   time.Time         // the start of the reconcile
	wanted  *desired.Snapshot // at that time; a later change causes another reconcile
	before  activeRules
}

// takeRequests begins a reconcile.
func (w *workload) takeRequests() requests {
	select {
	case <-w.reconciles: // a request that arrived since the goroutine was woken; this reconcile serves it too
	default:
	}
	w.mu.Lock()
	r := requests{cause: w.cause, waiters: w.waiters, since: w.behind, began: time.Now(), before: w.state}
	w.applying, w.changing = w.behind, r.began
	w.behind = time.Time{}
	w.waiters = nil
	w.inputs = nil
	w.mu.Unlock()
	r.wanted = w.dp.desired.Snapshot()
	return r
}

// notify passes the result of a reconcile to the status, the metrics, the waiting callers and the monitors.
func (w *workload) notify(g *nsHandle, r requests, err error) {
	updated := w.recordResult(g, r, err)
	if w.ctx.Err() == nil {
		w.dp.hooks.Reconciled(w.id)
	}
	w.mu.Lock()
	w.changing = time.Time{}
	w.mu.Unlock()
	w.dp.netlinkErrors.Count(telemetry.NetlinkRules, err)
	if updated {
		w.dp.metrics.updates.Observe(time.Since(r.since).Seconds())
	}
	if err != nil || r.before.err != nil {
		w.scope.WarnIf("workload", err != nil, "the rules of %s do not match policy: %v", w, err)
	}
	for _, result := range r.waiters {
		result <- err // the channel is buffered
	}
	if updated {
		w.formed.admit(w.Active().Spec.Interfaces, time.Now())
		w.catchUp(g)
	}
	if err == nil && w.Active().Spec.IPv6Later {
		w.schedule("IPv6")
	}
}

// recordResult ends a reconcile, and reports whether it changed the rules.
func (w *workload) recordResult(g *nsHandle, r requests, err error) (updated bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.err = err
	w.applying = time.Time{}
	if err != nil {
		w.behind = r.since // the requests are still not served
	} else {
		w.state.policies = r.wanted.SetOf(w.id)
		w.state.isolated = w.state.policies != r.wanted.Policies.Set
		w.inputs = g.inputs
	}
	updated = w.state.applied != r.before.applied
	if updated {
		w.state.Update = [2]time.Time{r.began, time.Now()}
	}
	return updated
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
