package dataplane

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/queryfilter"
)

// apply makes spec the active rules, and opens the namespace if necessary.
func (w *workload) apply(ctx context.Context, g *nsHandle, spec firewall.Spec, quarantined bool, cause string) error {
	err := w.update(ctx, g, spec, quarantined, cause)
	if err == nil {
		w.dp.records.markComplete(w.cookie)
	}
	return err
}

// update writes the rules if they differ from the active ones.
func (w *workload) update(ctx context.Context, g *nsHandle, spec firewall.Spec, quarantined bool, cause string) error {
	active := w.Active()
	if active.known() != nil && active.Spec.Equal(spec) && w.lookups.Refusal() == nil {
		g.backends.Finish(ctx, g.ns)
		return nil
	}
	endTurn := w.dp.rewrites.awaitRewrite(ctx, active, spec, quarantined)
	defer endTurn()
	rules := g.ns.Compile(spec)
	if err := w.open(ctx, g, rules); err != nil {
		return err
	}
	if !g.watched {
		g.watched = true
		w.findEarlySessions()
		w.tamper.AlertMissingRules(g.ns, spec, w.dp.left.heartbeat)
		tasks := w.startHolderAndWatch(g)
		defer tasks.Wait() // they run during the write, and finish before the rules are reported as active
	}
	if spec.Redirected != g.redirected { // only an open namespace shows its NAT rules
		spec.Redirected = g.redirected
		rules = firewall.Compile(spec)
	}
	w.lookups.Follow(spec)
	changes := 0
	if w.adopted && !active.Valid {
		end := w.recent.beginTakeover()
		defer func() { end(changes > 0) }()
	} else if active.Valid || w.wasRunning() {
		defer w.recent.begin(active.Spec, spec)()
	}
	begin := time.Now()
	err := w.names.Follow(ctx, g.ns, active.known(), spec, func(step firewall.Spec, learned []firewall.Learned) error {
		compiled, written := rules, &spec
		if !step.Equal(spec) {
			compiled, written = g.ns.Compile(step), &step
		}
		n, err := w.write(g, compiled, learned, written)
		changes += n
		return err
	})
	w.usage.ReadFlushed()
	if err != nil {
		return err
	}
	endTurn() // the workloads that finish together share one listing of the node's connections
	g.backends.Finish(ctx, g.ns)
	w.setActive(g, spec)
	if changes > 0 {
		w.dp.metrics.transactions.Add(1)
	}
	w.log.Debug("rules applied", "reason", cause, "mode", spec.Mode.String(), "count", changes, "took", time.Since(begin))
	return nil
}

// known returns the spec that the kernel has, or nil if a change may have stopped midway.
func (a activeRules) known() *firewall.Spec {
	if !a.Valid || a.err != nil && !persists(a.err) {
		return nil
	}
	return &a.Spec
}

// write writes the rules of spec to the kernel, which also closes the revoked connections. If it has to fall back to
// other rules, it updates spec.
func (w *workload) write(g *nsHandle, rules *firewall.Ruleset, learned []firewall.Learned, spec *firewall.Spec) (changes int, err error) {
	reader := w.flowLog.Reader()
	reader.Emptied() // the sets may be flushed at any time until Apply returns
	defer reader.Emptied()
	changes, err = w.applyRules(g, rules, learned)
	if errors.Is(err, unix.E2BIG) {
		return w.applyAtSockets(g, learned, spec)
	}
	return changes, err
}

// applyRules applies rules. If only the node's filter for DNS queries fails, the rules are active but unconfirmed.
func (w *workload) applyRules(g *nsHandle, rules *firewall.Ruleset, learned []firewall.Learned) (changes int, err error) {
	changes, err = g.ns.ApplyLearned(rules, learned)
	if err != nil && !errors.Is(err, queryfilter.ErrNotApplied) {
		return changes, err
	}
	w.lookups.Written(err)
	return changes, nil
}

// applyAtSockets applies rules at the input and output hooks after a move to the boundary failed. A hook has 1,024
// slots, which a container can fill. The next sweep retries.
func (w *workload) applyAtSockets(g *nsHandle, learned []firewall.Learned, spec *firewall.Spec) (changes int, err error) {
	spec.Redirected = false
	spec.Boundary = nil
	changes, err = w.applyRules(g, firewall.Compile(*spec), learned)
	if err != nil {
		return changes, err
	}
	g.redirected = false
	g.hookFull = true
	w.scope.AlertTampering(alert.Tampering{Time: w.dp.now(), Harmless: true,
		What:   "an nftables hook has so many chains that Bulkhead's finds no place there",
		Why:    "packets are filtered at the workload's sockets, by their translated ports; forwarded packets are filtered only by the guard",
		Advice: "find out what creates them (nft list hooks, in the container's namespace), and stop that container"})
	return changes, nil
}

// setActive records the rules that the kernel now has, and warns about their limitations.
func (w *workload) setActive(g *nsHandle, spec firewall.Spec) {
	w.mu.Lock()
	w.state.Spec = spec
	w.state.Valid = true
	w.state.applied = w.dp.now()
	w.mu.Unlock()
	w.legacy.applied(g)
	w.scope.SetWarning("interfaces", limitationWarning(w.String(), g.ns.Limitations()))
}
